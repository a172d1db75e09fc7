// SPDX-License-Identifier: GPL-2.0-or-later
/** A replication has the name of its VM, so the state knows it by that VM's UUID. */
import { idOf, requireNone } from "../../../../cli/apply/kind.ts";
import type { Replica } from "../../../../model/api.gen.ts";
import { output } from "../schema/block.ts";
import type { Driver, Target } from "./driver.ts";
import type { View } from "./session.ts";

export function replicationDriver(common: Driver): Driver {
  return {
    ...common,
    outputs: [output("vm_uuid", "string", "The UUID of the VM. A later VM of the same name is another one")],
    createOnly: [],
    async locate({ id, vm_uuid: recorded }, view): Promise<Target | undefined> {
      const found = (await sourcesIn(view)).find(({ name, uuid }) =>
        recorded ? uuid === recorded : name === id
      );
      return found && { name: found.name };
    },
    async readOutputs({ name }, view) {
      return { vm_uuid: (await sourcesIn(view)).find((source) => source.name === name)?.uuid ?? null };
    },
    changingOutputs: (edits) => edits.some(({ path }) => path[0] === "name") ? ["id"] : [],
    requireName({ name }, wanted, { planned }): void {
      const vm = planned.get(idOf({ kind: "vm", name }));
      // A step with unknown values has no fields. The client plans again when it knows them.
      if (wanted === name || (vm && (vm.fields.name ?? wanted) === wanted)) return;
      requireNone([{
        field: "name",
        message: `must follow its VM, "${name}". Add a resource for another VM`,
      }]);
    },
    // Apply's planner would go by the name, which a deleted VM can share with its successor.
    async remove({ name }, view, { vm_uuid: recorded }): Promise<void> {
      const uuid = recorded ?? (await sourcesIn(view)).find((source) => source.name === name)?.uuid;
      await view.site.cluster.call("DELETE /replicas/{uuid}", { uuid: String(uuid) });
    },
  };
}

export function selectorDriver(common: Driver): Driver {
  return {
    ...common,
    // Apply's list is empty for a user who may not see them, which would drop them from the state.
    async locate({ id }, view): Promise<Target | undefined> {
      const { items } = await view.list("GET /remotes");
      const found = items.flatMap(({ selections }) => selections).find(({ name }) => name === id);
      return found && { name: found.name };
    },
  };
}

/** Unlike apply's list, this one fails for a user who may not see them: they are not gone. */
async function sourcesIn(view: View): Promise<readonly Replica[]> {
  return (await view.list("GET /replicas")).items.filter(({ role }) => role === "source");
}
