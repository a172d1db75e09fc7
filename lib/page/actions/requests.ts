// SPDX-License-Identifier: GPL-2.0-or-later
import { counted } from "../../cli/output/human.ts";
import type { VmMigrateOptions } from "../../model/api.gen.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { MigrationType } from "../../model/enums.ts";
import { inBackground } from "../../std/background.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { ApiError, messageOf } from "../live/api.ts";
import { carryOut, type Outcome, until } from "../live/changes.ts";
import type { VmRow } from "../live/messages.ts";
import { cluster, clusterChange } from "../live/store.ts";
import { tell } from "../parts/overlays.tsx";

/** How long a restart waits for the guest to shut down. */
const SHUTDOWN_MS = 300_000;

/** The latest change of each VM that this tab waits for. */
const awaited = new Map<string, symbol>();

/** Whether this tab has asked for a change of a VM that has not ended. */
export function isAwaited(uuid: string): boolean {
  return awaited.has(uuid);
}

/** Changes one VM. @param isLatest tells whether the user has asked for nothing else of it since */
export type Change = (vm: VmRow, isLatest: () => boolean) => Promise<Outcome | undefined>;

/**
 * Changes VMs, and tells the user what has become of it. This tab sends the requests, so the browser warns
 * before it is left while some are to come.
 * @param done how the sentence about them goes on: "started"
 */
export function changeEach(
  vms: readonly VmRow[],
  change: Change,
  { done, parallel = 4, hasSteps = false }: { done: string; parallel?: number; hasSteps?: boolean },
): void {
  const warn = (event: Event) => event.preventDefault();
  if (hasSteps || vms.length > parallel) addEventListener("beforeunload", warn);
  const failures: string[] = [];
  const changed: VmRow[] = [];
  const one = async (vm: VmRow) => {
    const mark = Symbol();
    awaited.set(vm.uuid, mark);
    clusterChange.set();
    try {
      const outcome = await change(vm, () => awaited.get(vm.uuid) === mark);
      if (outcome) changed.push(vm);
      if (outcome?.warning) tell("warn", `${vm.name}: ${outcome.warning}`);
    } catch (error) {
      const message = messageOf(error);
      failures.push(message.includes(vm.name) ? message : `${vm.name}: ${message}`);
    }
    if (awaited.get(vm.uuid) === mark) awaited.delete(vm.uuid);
    clusterChange.set();
  };
  inBackground(
    forEachConcurrently(parallel, vms, one).then(() => {
      removeEventListener("beforeunload", warn);
      if (changed.length > 0) {
        tell("good", `${namesOf(changed)} ${changed.length === 1 ? "was" : "were"} ${done}.`);
      }
      const [first] = failures;
      if (first) {
        tell(
          "bad",
          failures.length === 1 ? first : `${failures.length} VMs have failed. The first: ${first}`,
        );
      }
    }),
  );
}

/** "web1", or "3 VMs". */
export function namesOf(vms: readonly VmRow[]): string {
  return vms.length === 1 ? vms[0]?.name ?? "" : counted(vms.length, "VM");
}

/** Shuts a VM down, and starts it when it is off, as `virtx vm restart` does. */
export async function restart({ uuid, name }: VmRow, isLatest: () => boolean): Promise<Outcome | undefined> {
  await carryOut("DELETE /vms/{uuid}/runstate/boot", { uuid, body: { force: 0 } });
  const deadline = Date.now() + SHUTDOWN_MS;
  setTimeout(() => clusterChange.set(), SHUTDOWN_MS + 1_000);
  await until(() => {
    if (Date.now() > deadline) throw new ApiError(`${name} has not shut down, so it is not started again.`);
    const runstate = cluster.vms.get(uuid)?.runstate;
    return !isLatest() || runstate === undefined || OFF.includes(runstate) || undefined;
  });
  return isLatest() ? await carryOut("POST /vms/{uuid}/runstate/boot", { uuid }) : undefined;
}

/** The body of a migration. @param host empty for the best one */
export function migrationBody({ runstate }: VmRow, host: string): VmMigrateOptions {
  return { host, migration_type: OFF.includes(runstate) ? MigrationType.cold : MigrationType.live };
}
