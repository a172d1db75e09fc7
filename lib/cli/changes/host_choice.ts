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

/** See {@link chosenHost}. Undefined also if the server cannot rank hosts. */
export async function hostForNewVm(cluster: Cluster, vmdef: Vmdef): Promise<MigrationVerdict | undefined> {
  const ranking = cluster.call("POST /placement/ranking", { body: { vmdef } });
  return chosenHost((await ifAnswered(ranking))?.items ?? [], vmdef.name);
}

/**
 * Starts a VM. It first moves to the best other host if its own lacks the memory, or refuses it because of
 * maintenance or a rule. Otherwise it stays, because its memory is reserved where it is.
 * @param pinned the UUID of the host on which it must start
 */
export async function startSomewhere(
  vm: VmItem,
  start: Change,
  { directory, pinned }: { readonly directory: Finder; readonly pinned: string | undefined },
  options: ChangeOptions,
): Promise<Outcome> {
  const waiting = { ...options, noWait: false };
  const move = async (host: string) => {
    const change = migrating(vm, { ...COLD_MIGRATION, host }, directory.hostName);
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
  // A host reserves nothing for a VM that is too large for it.
  if (own !== undefined && (own.memoryavailable < 0 || (vm.memory ?? 0) > (own.memorytotal || Infinity))) {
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
