// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The snapshots of a VM, and the files that hold them. Pure.
 *
 * A disk's own file is the root of a tree of layers. Each other layer is a qcow2 file with what was written
 * after its parent. The guest writes to one leaf, the top. A snapshot names one layer of each of its disks.
 *
 * A layer that nothing names is litter, and so is a snapshot without a name. Files are listed as litter
 * before they are made, and stay listed until they are gone. So the tree always says what is left to do after
 * a crash, and {@link nextStep} finds that on any host.
 */
import { VARIABLES_ROOT } from "../paths.ts";
import { type Consistency, snapshotFile, type SnapshotMaker } from "./snapshot.ts";
import type { DiskManagement, DiskProvisioning } from "../enums.ts";

/** The id of the layer that is the disk's own file. */
const ROOT = "";

export interface LayeredDisk {
  /** The layer to which the guest writes. */
  readonly top: string;
  /** The parent of each layer but the root, by id. */
  readonly parents: Readonly<Record<string, string>>;
  /** The ids of the overlays of temporary snapshots that are deleted. See temporary_layers.ts. */
  readonly temporary?: readonly string[] | undefined;
}

export interface SnapshotRecord {
  readonly id: string;
  /** Empty until it is complete, and after it was deleted. */
  readonly name: string;
  readonly description: string;
  readonly taken: number;
  /** The id of the snapshot from which the VM had come. */
  readonly parent?: string | undefined;
  readonly consistency: Consistency;
  /** Its layers, by the path of the disk. */
  readonly layers: Readonly<Record<string, string>>;
  /** The disks that keep it themselves, under its {@link nativeName}. */
  readonly volumes?: readonly string[] | undefined;
  /** It only serves a clone or backup. Any host deletes it once that has ended. */
  readonly isTemporary?: true | undefined;
  readonly job?: SnapshotMaker | undefined;
  /** Identifies the file with its definition and TPM state. */
  readonly state?: { readonly id: string; readonly sha256: string } | undefined;
  /** The paths that moved disks had when it was taken, by their present ones. */
  readonly formerPaths?: Readonly<Record<string, string>> | undefined;
}

/** A disk that has left the VM. It stays in the tree until no snapshot has it and its layers are merged. */
export interface RetainedDisk {
  /** As in the definition. A disk that has replaced it has the same ID. */
  readonly id: string;
  readonly man: DiskManagement;
  readonly prov: DiskProvisioning;
  /** The image that it is linked to. */
  readonly image?: string | undefined;
  /** Whether it goes to the trash in the end. */
  readonly isDeleted: boolean;
  /** The ID of that entry. It is a new one each time that the disk leaves. */
  readonly entry: string;
}

export interface SnapshotTree {
  /** By path. */
  readonly disks: Readonly<Record<string, LayeredDisk>>;
  readonly snapshots: readonly SnapshotRecord[];
  /** The id of the snapshot from which the present state comes. */
  readonly current?: string | undefined;
  /** Set while the UEFI variables and volumes of the current snapshot are still to be put back. */
  readonly isReverting?: true | undefined;
  /** Set if that includes the TPM state. */
  readonly revertsTpm?: true | undefined;
  /** By path. */
  readonly retained?: Readonly<Record<string, RetainedDisk>> | undefined;
  /** Set while the guest may be paused for the end of a merge. */
  readonly isPaused?: true | undefined;
}

export const NO_SNAPSHOTS: SnapshotTree = { disks: {}, snapshots: [] };
const PLAIN: LayeredDisk = { top: ROOT, parents: {} };

/** A layer of a disk. */
export interface Layer {
  readonly disk: string;
  readonly id: string;
}

/**
 * What is to be done next.
 * - `merged`: the layer's data is in its parent, and only the tree does not say so yet.
 * - `resume`, `variables`: see {@link SnapshotTree}.
 * - `forget`: remove the memory and the variables of a snapshot without a name.
 * - `remove`: delete the file of a layer.
 * - `release`: give up a retained disk.
 * - `merge`: write a layer into its parent, which nothing else needs as it is.
 */
export type TidyStep =
  | { readonly kind: "resume" | "variables" }
  | { readonly kind: "release"; readonly disk: string }
  | { readonly kind: "forget"; readonly snapshot: SnapshotRecord }
  | { readonly kind: "merged" | "remove" | "merge"; readonly layer: Layer };

/** The user's snapshots. */
export function named({ snapshots }: SnapshotTree): readonly SnapshotRecord[] {
  return snapshots.filter(({ name, isTemporary }) => name !== "" && !isTemporary);
}

export function nativeName({ id }: SnapshotRecord): string {
  return `virtxd-${id}`;
}

/** The disks that keep snapshots of the tree themselves. */
export function volumesOf({ snapshots }: SnapshotTree): readonly string[] {
  return snapshots.flatMap(({ volumes = [] }) => volumes);
}

export function fileOf({ disk, id }: Layer): string {
  return id === ROOT ? disk : snapshotFile(disk, id);
}

/** The file with the memory or the UEFI variables of a snapshot. It need not exist. */
export function sideFile({ id, layers, taken }: SnapshotRecord, kind: "memory" | "fd"): string {
  return snapshotFile(Object.keys(layers)[0] ?? `${VARIABLES_ROOT}/${taken}`, id, kind);
}

/**
 * The file with the definition and TPM state, if it has one. Every host can read it. It is named like
 * variables.
 */
export function stateFiles({ state, taken }: SnapshotRecord): readonly string[] {
  return state ? [snapshotFile(`${VARIABLES_ROOT}/${taken}`, state.id, "fd")] : [];
}

/** All files that the tree may have, but the roots. */
export function filesOf(tree: SnapshotTree): readonly string[] {
  return [...filesBesideDisks(tree), ...tree.snapshots.flatMap(stateFiles)];
}

function filesBesideDisks(tree: SnapshotTree): readonly string[] {
  return [
    ...layersOf(tree).map(fileOf),
    ...tree.snapshots.flatMap((snapshot) => [sideFile(snapshot, "memory"), sideFile(snapshot, "fd")]),
  ];
}

/** Those of them that lie beside one disk. */
export function filesOfDisk(tree: SnapshotTree, disk: string): readonly string[] {
  const ownSnapshots = tree.snapshots.filter(({ layers }) => Object.keys(layers)[0] === disk);
  const own = tree.disks[disk];
  return own === undefined ? [] : filesBesideDisks({ disks: { [disk]: own }, snapshots: ownSnapshots });
}

/** The tree without some disks. Their snapshots stay for the other disks, but without their memory. */
export function withoutDisks(tree: SnapshotTree, gone: readonly string[]): SnapshotTree {
  const others = <T>(byDisk: Readonly<Record<string, T>>): Record<string, T> =>
    Object.fromEntries(Object.entries(byDisk).filter(([disk]) => !gone.includes(disk)));
  const left = tree.snapshots.filter(({ layers, volumes }) =>
    volumes || Object.keys(others(layers)).length > 0
  );
  const ifLeft = (id?: string): string | undefined => left.find((one) => one.id === id)?.id;
  const snapshots = left.map((one): SnapshotRecord => ({
    ...one,
    parent: ifLeft(one.parent),
    layers: others(one.layers),
    consistency: one.consistency === "memory" ? "crash" : one.consistency,
  }));
  return { ...tree, disks: others(tree.disks), snapshots, current: ifLeft(tree.current) };
}

export function topOf(tree: SnapshotTree, disk: string): Layer {
  return { disk, id: (tree.disks[disk] ?? PLAIN).top };
}

/** The files from a layer down to the root. */
export function chainOf(tree: SnapshotTree, { disk, id }: Layer): readonly string[] {
  const parent = tree.disks[disk]?.parents[id];
  return [fileOf({ disk, id }), ...parent === undefined ? [] : chainOf(tree, { disk, id: parent })];
}

export function childrenOf(tree: SnapshotTree, { disk, id }: Layer): readonly Layer[] {
  return layersOf(tree).filter((layer) => layer.disk === disk && parentOf(tree, layer).id === id);
}

/** Lists new layers, which nothing uses yet. */
export function withLayers(
  tree: SnapshotTree,
  layers: readonly (Layer & { parent: string })[],
): SnapshotTree {
  return layers.reduce(
    (tree, { disk, id, parent }) =>
      changed(tree, disk, ({ parents }) => ({ parents: { ...parents, [id]: parent } })),
    tree,
  );
}

export function withTops(tree: SnapshotTree, tops: readonly Layer[]): SnapshotTree {
  return tops.reduce((tree, { disk, id }) => changed(tree, disk, () => ({ top: id })), tree);
}

/** Gives a snapshot its name. The present state comes from it. */
export function completed(tree: SnapshotTree, snapshot: SnapshotRecord): SnapshotTree {
  const snapshots = tree.snapshots.map((one) => one.id === snapshot.id ? snapshot : one);
  return { ...tree, snapshots, current: snapshot.id };
}

/** Takes the name from a snapshot. What came from it now comes from its parent. */
export function deleted(tree: SnapshotTree, { id, parent }: SnapshotRecord): SnapshotTree {
  const snapshots = tree.snapshots.map((one) =>
    one.id === id ? { ...one, name: "" } : one.parent === id ? { ...one, parent } : one
  );
  return { ...tree, snapshots, current: tree.current === id ? parent : tree.current };
}

/**
 * The next step towards a tree without litter, the most urgent first. Undefined if there is none. A layer
 * with several children stays, also without a name.
 * @param present the chain that each disk really has, by default that of the tree. See {@link isSound}
 * @param kept the files of layers that must not be removed or merged
 */
export function nextStep(
  tree: SnapshotTree,
  present: ReadonlyMap<string, readonly string[]> = new Map(),
  kept: readonly string[] = [],
): TidyStep | undefined {
  const mergeable = layersOf(tree).filter((layer) => isMergeable(tree, layer));
  const merged = mergeable.find((layer) => isSame(present.get(layer.disk), chainWithout(tree, layer)));
  if (merged) return { kind: "merged", layer: merged };
  if (tree.isPaused) return { kind: "resume" };
  if (tree.isReverting) return { kind: "variables" };
  const snapshot = tree.snapshots.find(({ name }) => name === "");
  if (snapshot) return { kind: "forget", snapshot };
  const isFree = (layer: Layer): boolean => !kept.includes(fileOf(layer));
  const leaf = layersOf(tree).filter(isFree).find((layer) => isUnused(tree, layer));
  if (leaf) return { kind: "remove", layer: leaf };
  const disk = Object.keys(tree.retained ?? {})
    .find((path) => !(path in tree.disks) && !volumesOf(tree).includes(path) && !kept.includes(path));
  if (disk) return { kind: "release", disk };
  const layer = mergeable.find(isFree);
  return layer && { kind: "merge", layer };
}

/** The tree after a step. */
export function after(tree: SnapshotTree, step: TidyStep): SnapshotTree {
  switch (step.kind) {
    case "resume":
      return { ...tree, isPaused: undefined };
    case "variables":
      return { ...tree, isReverting: undefined, revertsTpm: undefined };
    case "release": {
      const { [step.disk]: _, ...others } = tree.retained ?? {};
      return { ...tree, retained: Object.keys(others).length > 0 ? others : undefined };
    }
    case "forget":
      return pruned({ ...tree, snapshots: tree.snapshots.filter(({ id }) => id !== step.snapshot.id) });
    case "remove":
      return pruned(withoutLayer(tree, step.layer));
    default:
      return replacedByParent(tree, step.layer);
  }
}

/**
 * Whether a disk has the chain that the tree says. It may lack a layer whose merge has ended, or to which its
 * guest has never switched.
 */
export function isSound(tree: SnapshotTree, disk: string, present: readonly string[] | undefined): boolean {
  return isSame(present, chainOf(tree, topOf(tree, disk))) ||
    layersOf(tree).some((layer) =>
      layer.disk === disk && isMergeable(tree, layer) && isSame(present, chainWithout(tree, layer))
    );
}

/** Whether all references lead somewhere, and not in a circle. */
export function isWellFormed({ disks, snapshots }: SnapshotTree): boolean {
  const leadsToRoot = (disk: string, id: string | undefined) => {
    const parents = disks[disk]?.parents;
    for (let left = Object.keys(parents ?? {}).length; id && left > 0; left--) id = parents?.[id];
    return parents !== undefined && id === ROOT;
  };
  return Object.entries(disks).every(([disk, { top, parents }]) =>
    [top, ...Object.keys(parents)].every((id) => leadsToRoot(disk, id))
  ) &&
    snapshots.every(({ layers, volumes = [] }) =>
      Object.keys(layers).length + volumes.length > 0 &&
      Object.entries(layers).every(([disk, id]) => leadsToRoot(disk, id))
    );
}

/** The layer stays as a leaf, until its file is removed. */
function replacedByParent(tree: SnapshotTree, layer: Layer): SnapshotTree {
  const { disk } = layer;
  const moved = (id: string) => id === layer.id ? parentOf(tree, layer).id : id;
  const snapshots = tree.snapshots.map((one) =>
    one.layers[disk] === layer.id ? { ...one, layers: { ...one.layers, [disk]: moved(layer.id) } } : one
  );
  return changed({ ...tree, snapshots }, disk, ({ top, parents }) => ({
    top: moved(top),
    parents: Object.fromEntries(Object.entries(parents).map(([id, parent]) => [id, moved(parent)])),
  }));
}

function withoutLayer(tree: SnapshotTree, { disk, id }: Layer): SnapshotTree {
  const { temporary = [], parents: { [id]: _, ...parents }, ...rest } = tree.disks[disk] ?? PLAIN;
  const left = temporary.filter((other) => other in parents);
  const layered = { ...rest, parents, ...left.length > 0 && { temporary: left } };
  return { ...tree, disks: { ...tree.disks, [disk]: layered } };
}

/** Leaves out the disks that are plain again. */
function pruned(tree: SnapshotTree): SnapshotTree {
  const isUsed = ([disk, { parents }]: [string, LayeredDisk]) =>
    Object.keys(parents).length > 0 || tree.snapshots.some(({ layers }) => disk in layers);
  return { ...tree, disks: Object.fromEntries(Object.entries(tree.disks).filter(isUsed)) };
}

function changed(tree: SnapshotTree, disk: string, change: (now: LayeredDisk) => Partial<LayeredDisk>) {
  const now = tree.disks[disk] ?? PLAIN;
  return { ...tree, disks: { ...tree.disks, [disk]: { ...now, ...change(now) } } };
}

/** All layers but the roots. */
function layersOf({ disks }: SnapshotTree): readonly Layer[] {
  return Object.entries(disks).flatMap(([disk, { parents }]) =>
    Object.keys(parents).map((id) => ({ disk, id }))
  );
}

function parentOf(tree: SnapshotTree, { disk, id }: Layer): Layer {
  return { disk, id: tree.disks[disk]?.parents[id] ?? ROOT };
}

function isLitter(tree: SnapshotTree, { disk, id }: Layer): boolean {
  return topOf(tree, disk).id !== id &&
    tree.snapshots.every(({ name, layers }) => name === "" || layers[disk] !== id);
}

/** Whether the file of a layer can be removed. */
export function isUnused(tree: SnapshotTree, layer: Layer): boolean {
  return isLitter(tree, layer) && childrenOf(tree, layer).length === 0;
}

/** Whether a layer can be written into its parent. */
export function isMergeable(tree: SnapshotTree, layer: Layer): boolean {
  const parent = parentOf(tree, layer);
  return isLitter(tree, parent) && childrenOf(tree, parent).length === 1;
}

/** The chain of a disk without a layer. Undefined if the layer is on another branch. */
function chainWithout(tree: SnapshotTree, layer: Layer): readonly string[] | undefined {
  const chain = chainOf(tree, topOf(tree, layer.disk));
  return chain.includes(fileOf(layer)) ? chain.filter((file) => file !== fileOf(layer)) : undefined;
}

function isSame(one: readonly string[] | undefined, two: readonly string[] | undefined): boolean {
  return one !== undefined && one.join("\n") === two?.join("\n");
}
