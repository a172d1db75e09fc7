// SPDX-License-Identifier: GPL-2.0-or-later
/** Turns the VM that a remote has taken into the beginning of its replica. */
import { layersOver } from "../../../../domain_xml/checks/disk_files.ts";
import { macvtapNics } from "../../../../domain_xml/copies/macvtap.ts";
import { readTree } from "../../../../domain_xml/copies/snapshots.ts";
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { ifReadable } from "../../../../domain_xml/xml/if_readable.ts";
import { OFF } from "../../../../model/cluster/desired_state.ts";
import type { Mode } from "../../../../model/dry_run.ts";
import { ignoring, VirtxError } from "../../../../model/error.ts";
import { fileOf } from "../../../../model/storage/snapshot_tree.ts";
import { temporaryLayers } from "../../../../model/storage/temporary_layers.ts";
import { UNTIL_EMPTIED } from "../../../../model/storage/trash.ts";
import { allDisks, isWritten, ownsStorage, type VmDeleteOptions } from "../../../../model/vm.ts";
import { nameBelowRoot } from "../../../../storage/location.ts";
import { devicesOf } from "../../model/departure.ts";
import type { ReplicaDisk } from "../../model/points.ts";
import { allWarnings, type MessageLike, msg } from "../../../../model/message.ts";
import type { Remote, Replication } from "../../schema/objects.ts";
import type { Remotes } from "../remotes/remotes.ts";
import { poolOf, replaceRecord, type Site } from "../common/site.ts";
import { EMPTY, ReplicaStore } from "../target/store.ts";
import { problemOf, type SourceDisk, sourceDisks, sourceState } from "./disks.ts";
import { bitmapOf, readTracking } from "../common/tracking.ts";
import { reserveDeparted } from "../target/reservations.ts";
import { retainedIn } from "../../../../domain_xml/copies/claimed_disks.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";

/**
 * After a switchover, the disks equal the remote's first checkpoint, and become the first point. After a
 * promotion they have diverged: they go to the trash, and a copy saves most of the first transfer.
 * After a final move, they only go to the trash. May be repeated. Fault points: `demotion.` and `seeded`,
 * `deleted`.
 * @param generation the remote's
 * @returns a warning
 */
export async function demote(
  site: Site,
  record: Replication,
  generation: number,
  remote: Remote | undefined,
): Promise<MessageLike | undefined> {
  const { monitor, hypervisor, useCases, fault, log } = site;
  const { vm, name } = record;
  const store = new ReplicaStore(site, vm);
  const point = record.role === "yielded" ? record.promise?.point : undefined;
  const { isFinal, isSuspended } = point === undefined ? {} : record.promise ?? {};
  const warnings: MessageLike[] = [];
  let bitmaps: readonly string[] = [];
  await reserveDeparted(site, record);
  if (monitor.domain(vm) !== undefined) {
    // The deletion would be refused only after the disks have been copied.
    site.work.requireFree(vm, "disk-change", site.vms.what(vm, "delete"));
    const xml = await hypervisor.definition(vm);
    bitmaps = Object.keys(readTracking(xml)?.checkpoints ?? {}).map(bitmapOf);
    await recordDevices(site, record, xml, point);
    await store.remove();
    if (isSuspended && (await hypervisor.kept(vm)).managedSave) await hypervisor.snapshots.discardSave(vm);
    const isMoved = !isFinal && await seed(site, store, record, point, remote).catch(async (error) => {
      if (!(error instanceof VirtxError) || !["storage", "conflict"].includes(error.kind)) throw error;
      await store.remove();
      warnings.push(msg`its disks are sent here in full: ${error.detail}`);
      return false;
    });
    await fault?.("demotion.seeded");
    const { warning, trash } = await useCases.delete(vm, {
      ...deletionOf(xml, point !== undefined),
      now: isMoved,
    });
    if (warning) warnings.push(warning);
    if (trash) warnings.push(trashNotice(trash));
    await fault?.("demotion.deleted");
  }
  await takeFiles(site, store, bitmaps);
  const replica = {
    role: "replica",
    generation,
    isArmed: false,
    promise: undefined,
    origin: undefined,
    losses: undefined,
    omitted: undefined,
  } as const;
  await replaceRecord(site, record, isFinal ? undefined : replica);
  log.info(isFinal ? "a VM has moved to a remote" : "a VM has become a replica", { vm, name, generation });
  return allWarnings(warnings);
}

/** Demotes a VM whose replica the remote has promoted. Needs Senders.exclusively. @returns a warning */
export async function failBack(
  site: Site,
  remotes: Remotes,
  vm: string,
  mode: Mode = {},
): Promise<MessageLike | undefined> {
  const { replications, monitor, inventory, vms, useCases, storage } = site;
  const known = await replications.of(vm);
  if (known === undefined) {
    throw new VirtxError("not_found", `VM ${quoteIfNeeded(vms.nameOf(vm))} is not replicated`);
  }
  try {
    const standing = await remotes.consult(known);
    const record = await replications.of(vm);
    if (record?.role !== "superseded") {
      throw new VirtxError("conflict", "the remote has not promoted its replica");
    }
    if (!standing.hasVm) {
      const way = msg`[virtx replica delete --force] lets it start here again`;
      throw new VirtxError("conflict", msg`the remote no longer has the VM; ${way}`);
    }
    if (monitor.domain(vm) ?? inventory.vm(vm)) {
      if (!OFF.includes(vms.find(vm, "fail back").runstate)) {
        throw new VirtxError("conflict", msg`it still has a guest here; end that with [virtx vm kill]`);
      }
      if (storage.trash.graceMs === 0) {
        throw new VirtxError(
          "conflict",
          "the trash is disabled; save what has diverged, and delete the VM first",
        );
      }
      await useCases.check.delete(vm, deletionOf(await site.hypervisor.definition(vm), false));
    }
    if (mode.isDryRun) return undefined;
    const generation = Math.max(standing.generation, record.generation);
    return await demote(site, record, generation, await remotes.withId(record.remote));
  } catch (error) {
    throw VirtxError.wrap(error, `Cannot fail back VM "${known.name}"`);
  }
}

async function recordDevices(
  site: Site,
  { vm, remote, settings: { pools, networks } }: Replication,
  xml: string,
  point: string | undefined,
): Promise<void> {
  const devices = { ...devicesOf(parseDomainXml(xml).def), macvtaps: macvtapNics(xml) };
  const diskPools = Object.fromEntries(devices.disks.map(({ id = "", path }) => [id, poolOf(site, path)]));
  await site.departedDevices.change(vm, () => ({ ...devices, diskPools, remote, point, pools, networks }));
}

/**
 * Unmanaged disks go too: an outdated file at such a path could be attached again, and would be in the way
 * when the disk returns. Their unsent data does not expire, nor do snapshots: nobody has deleted them.
 */
function deletionOf(xml: string, hasMoved: boolean): VmDeleteOptions {
  const written = allDisks(parseDomainXml(xml).def).filter(isWritten);
  const alsoDisks = written.filter((disk) => !ownsStorage(disk) && problemOf(xml, disk.path) === undefined)
    .map(({ path }) => path);
  const temporary = ifReadable(() => temporaryLayers(readTree(xml)))?.map(fileOf) ?? [];
  const hasSnapshots =
    written.some(({ path }) => layersOver(xml, path).some((file) => !temporary.includes(file))) ||
    Object.keys(retainedIn(xml)).length > 0;
  return {
    deletestorage: true,
    hasMoved,
    alsoDisks,
    untilEmptied: hasSnapshots || !hasMoved && alsoDisks.length > 0,
  };
}

function trashNotice({ id, until }: { readonly id: string; readonly until: number }): MessageLike {
  if (until !== UNTIL_EMPTIED) return `the old VM is in the trash until ${new Date(until).toISOString()}`;
  return msg`the old VM is in the trash until you empty it; [virtx trash restore ${id} --name NAME] makes
    it a copy`;
}

/** Returns whether the replica has the VM's own files, so that nothing is lost with their names. */
async function seed(
  site: Site,
  store: ReplicaStore,
  { vm }: Replication,
  point: string | undefined,
  remote: Remote | undefined,
): Promise<boolean> {
  const { storage, tree, hostUuid, clock } = site;
  const disks = await sourceDisks(site, vm);
  if (remote?.host !== hostUuid && disks.some(({ path }) => storage.pools.isLocal(path))) {
    throw new VirtxError("conflict", "another host serves the remote, and cannot reach this host's pools");
  }
  const contents = await Array.fromAsync(disks, ({ chain }) => storage.layers.content(chain));
  const isMoved = point !== undefined &&
    contents.every(({ bases }) => bases === undefined);
  const linked = async (source: SourceDisk, disk: Omit<ReplicaDisk, "files">): Promise<ReplicaDisk> => {
    const name = await store.newName(disk.pool);
    await tree.files.link(tree.at(nameBelowRoot(source.path)), store.file(disk.pool, name));
    await store.sync(disk.pool, name);
    return { ...disk, files: [name] };
  };
  // From here on, the manifest names all pools that may have files.
  const empty = await store.write({
    ...EMPTY,
    pools: [...EMPTY.pools, ...disks.map(({ path }) => poolOf(site, path))],
  });
  const seeded: ReplicaDisk[] = [];
  for (const source of disks) {
    const { key, path, bytes, chain } = source;
    const disk = { key, path, bytes, pool: poolOf(site, path), basis: point ?? "" };
    seeded.push(
      isMoved ? await linked(source, disk) : await store.copyOf(disk, await storage.layers.content(chain)),
    );
  }
  if (point === undefined) return await store.write({ ...empty, incoming: seeded }).then(() => false);
  const state = { xml: "" };
  for (const [part, content] of await sourceState(site, vm)) {
    Object.assign(state, { [part]: await store.putState(part, content) });
  }
  const verified = readTracking(await site.hypervisor.definition(vm))?.verification?.verified;
  await store.write({ ...empty, verified, points: [{ id: point, taken: clock(), disks: seeded, state }] });
  return isMoved;
}

/** Merges write to the replica's files, so none may still have another name, as in the trash. */
async function takeFiles(
  { tree, storage }: Site,
  store: ReplicaStore,
  bitmaps: readonly string[],
): Promise<void> {
  const [point] = (await store.read()).points;
  const files = point?.disks.flatMap(({ pool, files }) => files.map((name) => store.file(pool, name))) ?? [];
  for (const file of files) if ((await tree.files.lstat(file))?.links !== 1) return await store.remove();
  for (const file of files) {
    for (const bitmap of bitmaps) {
      await storage.qemuImg.bitmap(file, "remove", bitmap).catch(ignoring("storage"));
    }
  }
}
