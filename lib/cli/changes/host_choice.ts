// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../../client/cluster.ts";
import type { Directory } from "../../client/directory.ts";
import { ifAnswered } from "../../client/optional.ts";
import type { VmItem } from "../../client/vms.ts";
import type { MigrationVerdict } from "../../model/api.gen.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { VirtxError } from "../../model/error.ts";
import { COLD_MIGRATION, type Vmdef } from "../../model/vm.ts";
import { isRule } from "../../placement/facts.ts";
import { refusalsOf } from "../../placement/ranking.ts";
import { carryOut, type Change, type ChangeOptions } from "./change.ts";
import { migrating } from "./migration.ts";
import type { Outcome } from "./outcome.ts";

/** What keeps a VM from starting on a host now, but not from being defined there. */
const WARNED: readonly string[] = ["memory", "hugepages", "network"];

/**
 * The best host for a new VM. Undefined if there is only one, if the server cannot rank hosts, or if the VM
 * has nowhere to start and no host is forbidden: then the host that answers takes it, and tells what is
 * wrong.
 * @throws VirtxError no_suitable_host
 */
export async function hostForNewVm(cluster: Cluster, vmdef: Vmdef): Promise<MigrationVerdict | undefined> {
  const ranking = cluster.call("POST /placement/ranking", { body: { vmdef } });
  const verdicts = (await ifAnswered(ranking))?.items ?? [];
  if (verdicts.length <= 1) return undefined;
  if (verdicts[0]?.fits) return verdicts[0];
  const isForbidden = ({ obstacles }: MigrationVerdict) => obstacles.some((one) => isRule(one) && !one.soft);
  if (!verdicts.some(isForbidden)) return undefined;
  const allowed = verdicts.find(({ obstacles }) =>
    obstacles.every(({ code, soft }) => soft || WARNED.includes(code))
  );
  if (allowed) return allowed;
  const why = `no host can take it: ${refusalsOf(verdicts)}`;
  throw new VirtxError("no_suitable_host", `Cannot create VM "${vmdef.name}": ${why}`);
}

/**
 * Starts a VM. It first moves to the best other host if its own lacks the memory, or refuses it because of
 * maintenance or a rule. Otherwise it stays, because its memory is reserved where it is.
 * @param pinned the UUID of the host on which it must start
 */
export async function startSomewhere(
  vm: VmItem,
  start: Change,
  { directory, pinned }: { readonly directory: Directory; readonly pinned: string | undefined },
  options: ChangeOptions,
): Promise<Outcome> {
  const move = (host: string) =>
    carryOut(migrating(vm, { ...COLD_MIGRATION, host }, directory.hostName), { ...options, noWait: false });
  const startAfter = async ({ said }: Outcome) => {
    const started = await carryOut(start, options);
    return { ...started, said: `${said}, and ${started.said}` };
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
