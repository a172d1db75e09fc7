// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { Finder } from "../../client/directory.ts";
import { ifAnswered } from "../../client/optional.ts";
import type { VmItem } from "../../client/vms.ts";
import type { MigrationVerdict } from "../../model/api.gen.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { COLD_MIGRATION, type Vmdef, type VmMigrateOptions } from "../../model/vm.ts";
import { chosenHost } from "../../placement/host_choice.ts";
import { carryOut, type Change, type ChangeOptions } from "./change.ts";
import { migrating } from "./migration.ts";
import type { Outcome } from "./outcome.ts";
import { carryOutUnlessPrototype } from "./workflow.ts";
import { mayLackMemory, startPlaced, type StartRequests } from "../../placement/placed_start.ts";
import type { BatchedChange } from "./batch_task.ts";

/** See {@link chosenHost}. Undefined also if the server cannot rank hosts. */
export async function hostForNewVm(
  cluster: Cluster,
  vmdef: Vmdef,
  replaces?: string,
): Promise<MigrationVerdict | undefined> {
  const ranking = cluster.call("POST /placement/ranking", { body: { vmdef, ...replaces && { replaces } } });
  return chosenHost((await ifAnswered(ranking))?.items ?? [], vmdef.name);
}

/** A start for a batch, which places the VM. @param pinned the UUID of the host on which it must start */
export function placed(start: Change, hostName: Finder["hostName"], pinned?: string): BatchedChange {
  return {
    ...start,
    placement: pinned === undefined ? { place: "auto" } : { host: pinned },
    moved(from) {
      const move = migrating(
        { ...start.vm, host: from },
        { ...COLD_MIGRATION, host: pinned ?? "" },
        hostName,
      );
      return {
        ...move,
        done: (result, warning) => `${move.done(result, warning)}, and ${start.done(undefined, "")}`,
      };
    },
  };
}

/** Where a VM may start. */
export interface StartTarget {
  readonly directory: Finder;
  /** The UUID of the host on which it must start. */
  readonly pinned: string | undefined;
  /** Whether other starts may have taken the memory that the list of hosts shows. */
  readonly isTight?: boolean;
}

/** Chooses among the requests of a start or of its dry run; see {@link startPlaced}. */
export async function placeStart<Result>(
  cluster: Cluster,
  vm: VmItem,
  { directory, pinned, isTight }: StartTarget,
  requests: Omit<StartRequests<Result>, "rank">,
): Promise<Result> {
  if (!OFF.includes(vm.runstate)) return await requests.start();
  const own = directory.hosts.find(({ uuid }) => uuid === vm.host);
  return await startPlaced(
    { own: vm.host, pinned, isTight: isTight || own !== undefined && mayLackMemory(own, vm.memory ?? 0) },
    {
      ...requests,
      rank: async () => (await cluster.call("GET /vms/{uuid}/placement", { uuid: vm.uuid })).items,
    },
  );
}

/** The migration that precedes a start on another host. */
export function moveBody(start: Change, host: string): VmMigrateOptions {
  return { ...COLD_MIGRATION, host, ...Object(start.body).ignore_memory === true && { ignore_memory: true } };
}

/** Starts a VM without a batch. */
export async function startSomewhere(
  vm: VmItem,
  start: Change,
  target: StartTarget,
  options: ChangeOptions,
): Promise<Outcome> {
  const waiting = { ...options, noWait: false };
  const move = async (host: string) => {
    const change = migrating(vm, moveBody(start, host), target.directory.hostName);
    const whole = await carryOutUnlessPrototype(
      { ...change, body: { ...Object(change.body), start: start.body ?? {} } },
      waiting,
    );
    // The prototype ignores the field, and has no operations.
    return { moved: whole ?? await carryOut(change, waiting), hasStart: whole?.operation !== undefined };
  };
  const startAfter = async ({ moved, hasStart }: Awaited<ReturnType<typeof move>>) => {
    if (moved.undone) throw moved.undone;
    const started = hasStart ? { ...moved, said: start.done(undefined, "") } : await carryOut(start, options);
    return { ...started, said: `${moved.said}, and ${started.said}` };
  };
  const begun = await placeStart<Outcome | Awaited<ReturnType<typeof move>>>(options.cluster, vm, target, {
    start: () => carryOut(start, options),
    moveAndStart: move,
  });
  return "moved" in begun ? await startAfter(begun) : begun;
}
