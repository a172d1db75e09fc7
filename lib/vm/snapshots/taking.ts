// SPDX-License-Identifier: GPL-2.0-or-later
/** Takes a snapshot. */
import { plainImageProblem, writtenDisks } from "../../domain_xml/checks/disk_files.ts";
import { migrationBlockers } from "../../domain_xml/migration_blockers.ts";
import { readXml } from "../../domain_xml/xml/read.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { longestChain } from "../../domain_xml/devices/layers.ts";
import { switchXml } from "../../domain_xml/copies/snapshots.ts";
import { variablesFile, warnOfLocalVariables } from "../../domain_xml/copies/variables.ts";
import type { ClusterPlatform } from "../../host/cluster_platform.ts";
import { LONG_CHAIN_WARNING, SAFE_CHAIN_MAX, whyNoChain } from "../../model/storage/chain_limit.ts";
import { hostFileProblem, inNetworkPool, needsActivation, supports } from "../../model/storage/disk_ref.ts";
import { VirtxError } from "../../model/error.ts";
import { IMAGES_ROOT, variablesPath } from "../../model/paths.ts";
import {
  type Consistency,
  newLayerId,
  type SnapshotOptions,
  SNAPSHOTS_MAX,
} from "../../model/storage/snapshot.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import { lastingTree } from "../../model/storage/temporary_layers.ts";
import { type MessageLike, msg, safe } from "../../model/message.ts";
import { nameBelowRoot } from "../../storage/location.ts";
import { inBackground } from "../../std/background.ts";
import { allInOrder } from "../../std/concurrently.ts";
import type { Clock } from "../../std/clock.ts";
import type { FreezeControl, FreezeOptions } from "../guest/freezes.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { readyToOpen } from "../ownership/kept_owners.ts";
import type { LayeredVm, LayeredVmOptions, LayerState } from "./layered_vm.ts";
import { takeNative } from "./native.ts";
import { saveState } from "./saved_state.ts";
import { unlessDefect } from "../../diagnostics/defect.ts";

type Options = LayeredVmOptions & FreezeOptions & {
  readonly clock: Clock;
  readonly platform: Pick<ClusterPlatform, "readsSubclusters">;
};

export interface SnapshotRequest extends SnapshotOptions, Pick<trees.SnapshotRecord, "isTemporary"> {
  /** Gets the chain of each new top, before anything writes to them. */
  readonly onCreated?: (chains: readonly (readonly string[])[]) => Promise<void>;
}

/**
 * The definition gets the new tops before the guest does. They are empty, so a restart with them finds all
 * that the guest has written, whenever its host is lost. The snapshot gets its name last. If this throws, it
 * has only left litter. The errors only give the reason.
 */
export async function takeSnapshot(
  o: Options,
  vm: LayeredVm,
  state: LayerState,
  options: SnapshotRequest,
  control?: OperationControl,
  freezeControl: FreezeControl | undefined = control,
): Promise<void> {
  const { hypervisor, storage: { layers, variables }, clock } = o;
  const { uuid } = vm;
  const chosen = await chosenDisks(o, vm, state, options);
  const disks = chosen.filter((path) => !inNetworkPool(path)), volumes = chosen.filter(inNetworkPool);
  const below = disks.map((disk) => trees.topOf(state.tree, disk));
  const snapshot: trees.SnapshotRecord = {
    id: newLayerId(),
    name: "",
    description: options.description,
    taken: clock(),
    parent: state.tree.current,
    consistency: "off",
    layers: Object.fromEntries(below.map(({ disk, id }) => [disk, id])),
    ...volumes.length > 0 && { volumes },
    ...options.isTemporary ? { isTemporary: true } : { state: { id: newLayerId(), sha256: "" } },
    ...options.job && { job: options.job },
  };
  const memory = options.memory ? trees.sideFile(snapshot, "memory") : undefined;
  await using _room = memory
    ? await layers.promiseRoom(memory, parseDomainXml(state.live ?? "").def.memory.total)
    : undefined;
  const listed = { ...state.tree, snapshots: [...state.tree.snapshots, snapshot] };
  const tree = await withNewTops(o, vm, listed, below);
  await options.onCreated?.(disks.map((disk) => trees.chainOf(tree, trees.topOf(tree, disk))));
  for (const disk of state.live === undefined ? disks : []) {
    // A failure only costs a full backup.
    await layers.continueBitmaps(trees.chainOf(tree, trees.topOf(tree, disk)))
      .catch(unlessDefect(o.log, "cannot continue the bitmaps of a disk", { disk }));
  }
  if (disks.length > 0) await vm.save(tree, "topped");
  // Otherwise a sample would show that the guest has files beyond its definition.
  if (state.live !== undefined) inBackground(o.vms.refresh(uuid));
  if (state.live === undefined) await takeNative(o, volumes, trees.nativeName(snapshot));
  const consistency = state.live === undefined
    ? "off"
    : await switchGuest(o, uuid, state, snapshot, memory, freezeControl);
  if (state.live === undefined && await hypervisor.isActive(uuid)) {
    throw new VirtxError("conflict", msg`other tools have started it meanwhile; try again`);
  }
  if (variablesFile(state.xml) === variablesPath(uuid) && await variables.exist(uuid)) {
    await layers.fill(trees.sideFile(snapshot, "fd"), (file) => variables.keep(uuid, file));
  }
  const whole = await saveState(o.storage, uuid, state.xml, snapshot, control);
  await vm.save(trees.completed(tree, { ...whole, name: options.name, consistency }), "named");
  warnOfLocalVariables(state.xml, control);
  if (!options.isTemporary && chainAfter(state, disks) > SAFE_CHAIN_MAX) {
    control?.warn(safe(LONG_CHAIN_WARNING));
  }
}

/** The dry run of {@link takeSnapshot}. */
export async function checkSnapshot(o: Options, vm: LayeredVm, options: SnapshotRequest): Promise<void> {
  const state = await vm.read();
  const [disk = ""] = await chosenDisks(o, vm, state, options);
  if (!options.memory) return;
  await o.storage.layers.requireRoom(disk, parseDomainXml(state.live ?? "").def.memory.total);
}

/** Creates an empty layer over each of these. Returns the tree with them as tops, which is not saved yet. */
export async function withNewTops(
  { storage: { layers }, platform, fault }: Options,
  vm: LayeredVm,
  before: trees.SnapshotTree,
  below: readonly trees.Layer[],
): Promise<trees.SnapshotTree> {
  const tops = below.map(({ disk, id }) => ({ disk, id: newLayerId(), parent: id }));
  for (const top of tops) nameBelowRoot(`${trees.fileOf(top)}y`); // it may be too long, and ".memory" is longer
  const tree = trees.withLayers(before, tops);
  const subclusters = await platform.readsSubclusters();
  const preparing = tops.map(async (top) => ({
    disk: top.disk,
    ...await layers.prepare(trees.fileOf(top), trees.chainOf(tree, top).slice(1), subclusters),
  }));
  const [, prepared] = await allInOrder([vm.save(tree, "listed"), allInOrder(preparing)]);
  for (const { disk, image, create } of prepared) {
    await create();
    if (image) vm.images.set(disk, image);
    await fault?.("snapshot.created");
  }
  return trees.withTops(tree, tops);
}

async function switchGuest(
  o: Options,
  uuid: string,
  { live = "", used }: LayerState,
  snapshot: trees.SnapshotRecord,
  memory: string | undefined,
  control?: FreezeControl,
): Promise<Consistency> {
  const { hypervisor, storage, freezes, fault } = o;
  const disks = Object.keys(snapshot.layers), { volumes = [] } = snapshot;
  const takeVolumes = () => takeNative(o, volumes, trees.nativeName(snapshot));
  if (volumes.length > 0 && !disks.some((disk) => used.has(disk))) {
    return await freezes.whileStill(uuid, volumes.length, takeVolumes, control);
  }
  const xml = await hypervisor.definition(uuid);
  const labelled = await readyToOpen(o, { uuid, xml }, msg`Cannot continue`);

  const take = async (file?: string) => {
    await hypervisor.snapshots.take(uuid, switchXml(live, labelled, disks, file), { hasMemory: !!file });
    await fault?.("snapshot.taken");
  };
  if (memory) return await storage.layers.fill(memory, take).then(() => "memory");
  if (volumes.length > 0) return await freezes.whileStill(uuid, 2, () => take().then(takeVolumes), control);
  return disks.some((disk) => used.has(disk)) ? await freezes.whileFrozen(uuid, take, control) : "off";
}

/** The paths of the disks in the snapshot. @throws VirtxError why it cannot be taken */
async function chosenDisks(
  { hypervisor }: Options,
  { uuid, kept }: LayeredVm,
  { xml, live, tree }: LayerState,
  { name, memory, exclude, isTemporary }: SnapshotRequest,
): Promise<readonly string[]> {
  const refuse = (why: MessageLike) => new VirtxError("conflict", why);
  if (trees.named(tree).some((one) => one.name === name)) {
    throw new VirtxError("duplicate", msg`it already has a snapshot "${name}"`);
  }
  if (kept.snapshots > 0) {
    throw refuse(msg`libvirt has snapshots of it; delete them first (virsh snapshot-delete)`);
  }
  const [defined, used] = [writtenDisks(xml), writtenDisks(live ?? xml)];
  const unknown = exclude.find((path) => !defined.includes(path) && !used.includes(path));
  if (unknown !== undefined) throw new VirtxError("invalid", msg`it has no disk "${unknown}" to leave out`);
  const disks = [...new Set([...defined, ...used])].filter((path) => !exclude.includes(path));
  for (const path of disks) {
    if (hostFileProblem(path)) {
      throw refuse(msg`disk "${path}" ${hostFileProblem(path)}; or leave it out (--exclude)`);
    }
    const problem = needsActivation(path)
      ? msg`is an LVM volume, which has no snapshots in a shared pool`
      : !supports(path, "snapshot")
      ? msg`is not a file below ${safe(IMAGES_ROOT)}`
      : plainImageProblem(xml, path) ??
        (used.includes(path) ? plainImageProblem(live ?? xml, path) : undefined);
    if (problem !== undefined) throw refuse(msg`disk "${path}" ${safe(problem)}; leave it out (--exclude)`);
  }
  if (disks.length === 0) throw refuse(msg`the snapshot would have no disk`);
  const depthIn = (of: trees.SnapshotTree): number =>
    Math.max(...disks.map((disk) => trees.chainOf(of, trees.topOf(of, disk)).length - 1));
  if (!isTemporary && Math.max(depthIn(lastingTree(tree)), trees.named(tree).length) >= SNAPSHOTS_MAX) {
    throw refuse(msg`a VM has at most ${SNAPSHOTS_MAX} snapshots; delete one first`);
  }
  // There is room for one temporary overlay above all of the user's.
  if (depthIn(tree) > SNAPSHOTS_MAX) {
    throw refuse(msg`the overlays of a backup or clone are not merged yet; try again later`);
  }
  const images = chainAfter({ xml, live }, disks);
  const tooLong = whyNoChain(images, hypervisor.libvirtVersion);
  if (tooLong) throw refuse(msg`a disk would have ${images} layers, but ${safe(tooLong)}`);
  if (!memory) return disks;
  if (disks.some(inNetworkPool)) throw refuse(msg`memory cannot be saved with disks in a network pool`);
  if (live === undefined) throw new VirtxError("wrong_state", msg`it is off, so it has no memory to save`);
  if (parseDomainXml(xml).def.mappings) {
    throw refuse(msg`the state of its host's devices or directories cannot be saved`);
  }
  const [blocker] = migrationBlockers(readXml(live, "domain", "kept"));
  if (blocker !== undefined) throw refuse(msg`its memory cannot be saved, because it has ${safe(blocker)}`);
  if (exclude.length > 0) throw new VirtxError("invalid", msg`a snapshot with memory needs all disks`);
  if (xml !== await hypervisor.definitionWithSecrets(uuid)) {
    throw refuse(msg`it has passwords, which libvirt would write to the shared storage with its memory`);
  }
  return disks;
}

/** The longest chain of these disks once they have new tops. */
function chainAfter({ xml, live = xml }: Pick<LayerState, "xml" | "live">, paths: readonly string[]): number {
  return 1 + longestChain(readXml(live, "domain", "kept"), paths);
}
