// SPDX-License-Identifier: GPL-2.0-or-later
/** Begins, changes and ends the replication of a VM, on the VM's host. */
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { guardedEdit, type Mode } from "../../../../model/dry_run.ts";
import { DiskDevice } from "../../../../model/enums.ts";
import { ignoring, isAway, VirtxError } from "../../../../model/error.ts";
import { allDisks, isWritten } from "../../../../model/vm.ts";
import { isSameData } from "../../../../std/json.ts";
import { listed } from "../../../../std/listed.ts";
import type * as z from "../../../../wire/zod.ts";
import { entryFor } from "../../model/network_map.ts";
import { DEFAULT_SETTINGS, type SettingsChange, withChange } from "../../model/settings.ts";
import { type MessageLike, msg } from "../../../../model/message.ts";
import type { ReplicateOptions } from "../../schema/api.ts";
import type { Replication } from "../../schema/objects.ts";
import { Done } from "../../schema/protocol.ts";
import type { Remotes } from "../remotes/remotes.ts";
import { excludeFromSelections } from "../remotes/selections.ts";
import { filePools, replaceRecord, type Site } from "../common/site.ts";
import { dropCheckpoints, pinnedCheckpoints, requireNoAutostart, sourceDisks } from "./disks.ts";
import type { Senders } from "./senders.ts";
import { readTracking, writeTracking } from "../common/tracking.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";
import { coded } from "../../../../model/message_codes.ts";

const VERB = "replicate";

/** The names of the hosts of openSUSE/virtx, which would start a replicated VM without asking its remote. */
export function prototypeHosts({ inventory, cluster }: Site): readonly string[] {
  return [...inventory.hosts()]
    .filter(({ uuid }) => cluster.member(uuid)?.peer.prototype)
    .map(({ def }) => def.name);
}

/**
 * @param mode.keepsSettings whether those of a VM that is replicated already stay
 * @returns a warning
 */
export async function enrol(
  site: Site,
  remotes: Remotes,
  senders: Senders,
  vm: string,
  { remote: name, ...given }: z.DataOf<typeof ReplicateOptions>,
  mode: Mode & { readonly keepsSettings?: boolean } = {},
): Promise<string | undefined> {
  const { replications, vms, work, hypervisor } = site;
  vms.find(vm, VERB);
  const remote = name === undefined ? undefined : await remotes.named(name);
  try {
    const { record, isNew } = await recordFor(site, remotes, senders, vm, remote?.id);
    const unannounced = given.startalone && !record.settings.startalone
      ? await checkStartAlone(remotes, record)
      : [];
    await work.onStorage(vm, VERB, async () => {
      if (mode.isDryRun) {
        return void guardedEdit(mode, replications.kind.name, isNew ? undefined : record, () => record);
      }
      // The mark comes first: it makes every host read the record before a start.
      if (!readTracking(await hypervisor.definition(vm))) await writeTracking(site, vm, { checkpoints: {} });
      await replications.change(
        vm,
        (now) =>
          now && mode.keepsSettings ? now : {
            ...now ?? record,
            isEnding: undefined,
            settings: withChange((now ?? record).settings, given),
          },
        mode,
      );
    }, mode);
    if (!mode.isDryRun) senders.interrupt(vm);
    const warnings = warningsOf(site, await hypervisor.definition(vm), isNew ? undefined : record, given);
    return [...warnings, ...unannounced].join("; ") || undefined;
  } catch (error) {
    throw VirtxError.wrap(error, msg`Cannot ${vms.what(vm, VERB)}`);
  }
}

/**
 * The record of a VM that this cluster sends, or the one that {@link enrol} would store. Changes nothing.
 * @param remote its ID
 * @throws VirtxError conflict, invalid
 */
export async function recordFor(
  site: Site,
  remotes: Remotes,
  senders: Senders,
  vm: string,
  remote: string | undefined,
): Promise<{ readonly record: Replication; readonly isNew: boolean }> {
  const isNew = await site.replications.of(vm) === undefined;
  const record = isNew ? await firstRecord(site, remotes, vm, remote) : await senders.source(vm);
  if (remote !== undefined && remote !== record.remote) {
    throw new VirtxError(
      "conflict",
      coded("place_taken", msg`it is replicated to another remote; run [virtx replica delete] first`),
    );
  }
  return { record, isNew };
}

/** Whoever promotes the replica has to be warned, so the remote must know the setting. Returns warnings. */
async function checkStartAlone(remotes: Remotes, record: Replication): Promise<readonly string[]> {
  try {
    await remotes.ask(record);
    return [];
  } catch (error) {
    if (!isAway(error)) throw error;
    return ["the remote does not answer, so a promotion there cannot warn of this until the next cycle"];
  }
}

/** What the replica will lack, and which entries of the maps have no effect. */
function warningsOf(
  site: Site,
  xml: string,
  old: Replication | undefined,
  { pools, networks = {} }: SettingsChange,
): readonly string[] {
  const { def } = parseDomainXml(xml);
  const disks = old ? [] : allDisks(def);
  // One map often serves many VMs, so single entries may well be unused.
  const isMapUnused = Object.keys(networks).length > 0 &&
    !def.nets.some((net) => entryFor(networks, net, def.nets));
  const leftOut = disks.filter((disk) =>
    disk.device === DiskDevice.disk && disk.path !== "" && !isWritten(disk)
  );
  const unknown = Object.keys(pools ?? {}).filter((pool) => !filePools(site).includes(pool));
  const isRemapped = old?.isArmed && pools !== undefined && !isSameData(pools, old.settings.pools);
  return [
    ...leftOut.map(({ path }) => `the read-only disk ${quoteIfNeeded(path)} is left out`),
    ...unknown.map((pool) => `the map names ${pool}, which is no file pool of its host`),
    ...isMapUnused ? ["the network map matches none of its NICs"] : [],
    ...isRemapped ? ["the disks that the replica already has stay in their pools"] : [],
  ];
}

async function firstRecord(
  site: Site,
  remotes: Remotes,
  vm: string,
  remote: string | undefined,
): Promise<Replication> {
  if (remote === undefined) {
    throw new VirtxError("invalid", msg`name a remote with --to; see [virtx remote list]`);
  }
  const prototypes = prototypeHosts(site);
  if (prototypes.length > 0) {
    throw new VirtxError(
      "conflict",
      `${listed(prototypes)} could start it without asking the remote; install virtxd there first`,
    );
  }
  await sourceDisks(site, vm, { isNew: true });
  await requireNoAutostart(site, vm);
  await remotes.requireSupported(remote);
  const record = {
    vm,
    name: site.vms.nameOf(vm),
    remote,
    generation: 1,
    settings: DEFAULT_SETTINGS,
    isArmed: false,
  };
  const { role, generation, hasVm } = await remotes.consult({ ...record, role: "replica" });
  if (hasVm || role !== "none" && role !== "replica") {
    throw new VirtxError(
      "conflict",
      "the remote has a VM with its UUID; delete that and its replication there",
    );
  }
  // A replica that an earlier replication has left is brought up to date.
  return { ...record, role: "source", generation: Math.max(1, generation), isArmed: role === "replica" };
}

/**
 * Ends the replication, and has the remote delete the replica.
 * @param force also if that fails, or if the remote may have the VM
 * @returns a warning
 */
export async function withdraw(
  site: Site,
  remotes: Remotes,
  senders: Senders,
  vm: string,
  force: boolean,
  mode: Mode = {},
): Promise<MessageLike | undefined> {
  const { replications, monitor, work, hypervisor } = site;
  const requireDeletable = async (): Promise<Replication | undefined> =>
    force ? await replications.of(vm) : await senders.source(vm);
  if (mode.isDryRun) return void await requireDeletable();
  senders.interrupt(vm);
  return await senders.exclusively(vm, async () => {
    const record = await requireDeletable();
    const warning = record && await discardReplica(remotes, record).catch((error) => {
      if (!(error instanceof VirtxError)) throw error;
      if (force) return msg`the remote may still have the replica: ${error.detail}`;
      const advice = isAway(error)
        ? coded("force_ends_replication", msg`; --force ends the replication here only`)
        : "";
      throw new VirtxError(error.code, msg`${error.detail}${advice}`);
    });
    if (site.inventory.vm(vm) !== undefined) await excludeFromSelections(site, vm);
    // Whoever forces this on an outdated VM has chosen to keep that one.
    if (record?.role === "superseded" && site.inventory.vm(vm)) {
      await site.remoteVms.change(vm, (now) => now && { ...now, isReleased: true });
    }
    // Without the record, nothing would keep it from starting while it runs at the remote.
    if (force && (warning || record?.role !== "source")) await site.owed.cancel(vm, "start");
    if (force || !record) await replications.change(vm, () => undefined);
    else if (!await replaceRecord(site, record, undefined)) {
      throw new VirtxError("conflict", "its role has changed");
    }
    if (monitor.domain(vm) === undefined) return warning;
    await work.onStorage(vm, "end the replication of", async () => {
      const tracking = readTracking(await hypervisor.definition(vm));
      const disks = await sourceDisks(site, vm).catch(ignoring("conflict")) ?? [];
      // The hourly sweep of bitmaps removes those that have to stay for now.
      if (tracking) {
        await dropCheckpoints(site, vm, disks, tracking, await pinnedCheckpoints(site, vm, disks));
      }
      await writeTracking(site, vm, undefined);
    });
    return warning;
  });
}

/** Ends the replication of a VM that has made its final move here, once its former source knows of that. */
export async function endAfterMove(
  site: Site,
  remotes: Remotes,
  senders: Senders,
  vm: string,
): Promise<void> {
  const record = await site.replications.of(vm);
  if (!record?.isEnding) return;
  const { role } = await remotes.consult(record);
  if (role === "none") await withdraw(site, remotes, senders, vm, false);
  // The former source has kept its VM or a replica after all, and needs this record for that.
  else if (role !== "yielded") await replaceRecord(site, record, { isEnding: undefined });
}

async function discardReplica(remotes: Remotes, { vm, remote, generation }: Replication): Promise<undefined> {
  await (await remotes.link(remote)).call(`/vms/${vm}/discard`, { generation }, Done);
}
