// SPDX-License-Identifier: GPL-2.0-or-later
/** A replication has the name of its VM, so the state knows it by that VM's UUID. */
import { idOf, type Kind } from "../../../../cli/apply/kind.ts";
import { output } from "../schema/block.ts";
import type { Driver, Target } from "./driver.ts";
import type { View } from "./session.ts";

export function replicationDriver(common: Driver, kind: Kind): Driver {
  const vmsIn = async (view: View): Promise<ReadonlyMap<string, string>> =>
    await view.open(kind).vms?.() ?? new Map();
  return {
    ...common,
    outputs: [output("vm_uuid", "string", "The UUID of the VM. A later VM of the same name is another one")],
    createOnly: [],
    fixed: ["remote"],
    isInTheWay: () => true,
    async locate({ id, vm_uuid: recorded }, view): Promise<Target | undefined> {
      view.requireNotAtRemote(String(recorded || id));
      const found = (await vmsIn(view)).entries().find(([name, uuid]) =>
        recorded ? uuid === recorded : name === id
      );
      return found && { name: found[0] };
    },
    async find(reference, view): Promise<Target | undefined> {
      view.requireNotAtRemote(reference);
      return await common.find(reference, view);
    },
    async readOutputs({ name }, view) {
      return { vm_uuid: (await vmsIn(view)).get(name) ?? null };
    },
    changingOutputs: (edits) => edits.some(({ path }) => path[0] === "name") ? ["id"] : [],
    whyNotNamed({ name }, wanted, { planned }): string | undefined {
      const vm = planned.get(idOf({ kind: "vm", name }));
      // A step with unknown values has no fields. The client plans again when it knows them.
      if (wanted === name || (vm && (vm.fields.name ?? wanted) === wanted)) return undefined;
      return `must follow its VM, "${name}"`;
    },
    async hasLostItsVm({ vm_uuid: recorded }, name, session): Promise<boolean> {
      if (session.run.createdVms.has(name)) return true;
      const view = await session.view();
      return typeof recorded === "string" && !view.vm(recorded) && view.vmsNamed(name).length > 0;
    },
    // A planner of its own would list them again, and the name could be another's by then.
    async remove({ name }, view): Promise<void> {
      const uuid = (await vmsIn(view)).get(name);
      await view.site.cluster.call("DELETE /replicas/{uuid}", { uuid: String(uuid) });
    },
  };
}
