// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { Finder } from "../../client/directory.ts";
import { ifAnswered } from "../../client/optional.ts";
import type { VmItem } from "../../client/vms.ts";
import type { MigrationVerdict } from "../../model/api.gen.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { VirtxError } from "../../model/error.ts";
import { COLD_MIGRATION, type Vmdef } from "../../model/vm.ts";
import { chosenHost } from "../../placement/host_choice.ts";
import { carryOut, type Change, type ChangeOptions } from "./change.ts";
import { migrating } from "./migration.ts";
import type { Outcome } from "./outcome.ts";
import { tryWorkflow } from "./workflow.ts";
import type { HostItem } from "../../client/hosts.ts";

/** See {@link chosenHost}. Undefined also if the server cannot rank hosts. */
export async function hostForNewVm(cluster: Cluster, vmdef: Vmdef): Promise<MigrationVerdict | undefined> {
  const ranking = cluster.call("POST /placement/ranking", { body: { vmdef } });
  return chosenHost((await ifAnswered(ranking))?.items ?? [], vmdef.name);
}

/** By the list of hosts, which may be behind. So it is also true if not all of the host's VMs could run. */
function mayLackMemory(
  { memoryavailable, memoryheadroom = Infinity, memorytotal }: HostItem,
  memoryMiB: number,
): boolean {
  return memoryavailable < 0 || memoryMiB > Math.min(memoryheadroom, memorytotal || Infinity);
}

/**
 * Starts a VM. It first moves to the best other host if its own lacks the memory, or refuses it because of
 * maintenance or a rule. Otherwise it stays.
 * @param pinned the UUID of the host on which it must start
 * @param isTight whether other starts may have taken the memory that the list of hosts shows
 */
export async function startSomewhere(
  vm: VmItem,
  start: Change,
  { directory, pinned, isTight }: {
    readonly directory: Finder;
    readonly pinned: string | undefined;
    readonly isTight?: boolean;
  },
  options: ChangeOptions,
): Promise<Outcome> {
  const waiting = { ...options, noWait: false };
  const override = Object(start.body).ignore_memory === true && { ignore_memory: true };
  const move = async (host: string) => {
    const change = migrating(vm, { ...COLD_MIGRATION, host, ...override }, directory.hostName);
    const whole = await tryWorkflow(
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
  if (!OFF.includes(vm.runstate) || pinned === vm.host) return await carryOut(start, options);
  if (pinned !== undefined) return await startAfter(await move(pinned));
  const own = directory.hosts.find(({ uuid }) => uuid === vm.host);
  if (isTight || own !== undefined && mayLackMemory(own, vm.memory ?? 0)) {
    // Other VMs may have left since the list was read. If no host has room, it starts where it is.
    const ranking = options.cluster.call("GET /vms/{uuid}/placement", { uuid: vm.uuid });
    const verdicts = (await ifAnswered(ranking))?.items ?? [];
    const fitting = verdicts.filter(({ fits }) => fits).map(({ host }) => host);
    const moved = fitting.length > 0 && !fitting.includes(vm.host) ? await ifAnswered(move("")) : undefined;
    if (moved) return await startAfter(moved);
  }
  try {
    return await carryOut(start, options);
  } catch (refusal) {
    if (!(refusal instanceof VirtxError) || refusal.code !== "host_refused") throw refusal;
    return await startAfter(
      await move("").catch((error) => Promise.reject(VirtxError.wrap(error, refusal.message))),
    );
  }
}
