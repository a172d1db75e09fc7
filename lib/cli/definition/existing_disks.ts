// SPDX-License-Identifier: GPL-2.0-or-later
/** Tells which disk of a VM each entry of a file means, or refuses the entries that leave it open. */
import { stemOf } from "../../model/definition/identity.ts";
import { type Doubt, type Evidence, type Reading, readingOf } from "../../model/definition/readings.ts";
import { DiskDevice, DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { isBelow } from "../../model/paths.ts";
import { type Disk, type FormerPath, ownsStorage } from "../../model/vm.ts";
import { isSameData } from "../../std/json.ts";
import { formatSize } from "../output/units.ts";
import { namesOfDisk } from "./device_names.ts";
import { completeDisk, type DiskDraft } from "./disks.ts";
import { disksFormerlyAt } from "../../model/definition/former_paths.ts";

export interface DiskMatchOptions {
  /** What --remove-disk names. */
  readonly removed: readonly string[];
  /** The file describes another VM, so its paths mean nothing. */
  readonly isCopy: boolean;
  /** The file had each disk's path when the user began to edit it. So another path means another disk. */
  readonly isEdit: boolean;
  /** The host's record of where the disks were. */
  readonly formerPaths: readonly FormerPath[];
}

/** An entry without a key, with its defaults. */
type Entry = Disk & { readonly draft?: DiskDraft };

/** @param old the VM's disks, the OS disk first */
export function existingDisks(
  old: readonly Disk[],
  drafts: readonly DiskDraft[],
  { removed, isCopy, isEdit, formerPaths }: DiskMatchOptions,
): ReadonlyMap<DiskDraft, Disk> {
  const found = new Map<DiskDraft, Disk>();
  const pair = (draft: DiskDraft, disk: Disk | undefined): void => void (disk && found.set(draft, disk));
  const staying = old.filter((disk) => !namesOfDisk(disk).some((name) => removed.includes(name)));
  // A copy of a current disk is a request of its own: a move, or a restore.
  const free = (): Disk[] =>
    staying.filter((disk) =>
      ![...found.values()].includes(disk) && drafts.every(({ given }) => given.source !== disk.path)
    );
  const open = (): DiskDraft[] =>
    drafts.filter((draft) =>
      !found.has(draft) && !draft.field.faulty && old.every(({ path }) => path !== draft.given.source)
    );
  for (const draft of drafts) {
    const { path, label } = draft.given;
    const formerly = disksFormerlyAt(isEdit || isCopy ? undefined : path, staying, formerPaths)
      .filter((one) => ![...found.values()].includes(one) && mayStandFor(draft, one, drafts));
    const present = old.find((one) => path !== "" && one.path === path);
    const disk = diskAtPath(draft, present, formerly);
    const named = staying.find((one) => label && one.label === label);
    if (disk && named && disk !== named && named.device !== DiskDevice.cdrom && !isEdit) {
      draft.field.refuse(
        `has the path of one disk and the name of another, ${named.path}: remove the key that is outdated`,
      );
    }
    pair(draft, disk);
  }
  for (const draft of open()) {
    const { path, label, id } = draft.given;
    const named = free().find((disk) => label && disk.label === label);
    if (path !== undefined) pair(draft, wouldCreate(draft) && !isEdit ? named : undefined);
    else if (id === undefined) pair(draft, named);
    else if (free().some((disk) => disk.id === id)) pair(draft, free().find((disk) => disk.id === id));
    else {
      draft.field.refuse(
        `has the id ${JSON.stringify(id)}, which matches no disk of the VM, or belongs to another entry`,
      );
    }
  }
  // A file may ask for another pool, and old moves are not recorded. Both keep the file's name. This
  // only ever leaves a disk where it is, in place of a new and empty one.
  for (const draft of open().filter(wouldCreate)) {
    const { path, serial, label } = draft.given;
    const [same, another] = free().filter(ownsStorage).filter((disk) =>
      path === undefined
        ? serial && disk.serial === serial
        : !isEdit && !(label && disk.label) && stemOf(disk.path) === stemOf(path)
    );
    if (another === undefined) pair(draft, same);
  }
  const entries = open().filter((draft) => wouldCreate(draft) && (draft.given.path === undefined || isCopy))
    .map((draft): Entry => ({ ...completeDisk({ path: "", ...draft.given }), draft }));
  const first = drafts.find(({ given }) => completeDisk({ path: "", ...given }).device !== DiskDevice.cdrom);
  const disks: readonly Entry[] = free().filter(ownsStorage);
  const beginsWithOsDisk = !isEdit && disks[0] === old[0] && entries[0]?.draft === first;
  const reading = beginsWithOsDisk ? afterOsDisk(disks, entries) : readingOf(disks, entries, EVIDENCE);
  if ("doubt" in reading) refuse(reading.doubt);
  for (const [entry, disk] of "pairs" in reading ? reading.pairs : []) {
    // Its path was deleted, or the entry was, and this is a new one.
    if (isEdit && !agrees(disk, entry)) {
      if (EVIDENCE.mayBecome(disk, entry)) refuse({ entries: [entry], devices: [disk] });
    } else if (entry.draft) found.set(entry.draft, disk);
  }
  return found;
}

/** Whether an entry with a disk's former path can mean that disk. Beside its own entry, it means the file. */
function mayStandFor(draft: DiskDraft, disk: Disk, drafts: readonly DiskDraft[]): boolean {
  if ((draft.given.source ?? draft.given.backup) !== undefined) return false;
  return !drafts.filter((other) => other !== draft).some((other) => {
    const { path, source, id, label } = other.given;
    const isKeyless = (path ?? id ?? label) === undefined;
    return [path, source].includes(disk.path) || id !== undefined && id === disk.id ||
      Boolean(label) && label === disk.label ||
      isKeyless && ownsStorage(disk) && wouldCreate(other) && !wouldCreate(draft);
  });
}

/**
 * The disk that a path means. If several have had it, the entry's other keys must tell them apart.
 * @param formerly the disks that were there, and that the file does not name by their present paths
 */
function diskAtPath(
  { given, field }: DiskDraft,
  present: Disk | undefined,
  formerly: readonly Disk[],
): Disk | undefined {
  const candidates = [...present ? [present] : [], ...formerly];
  if (candidates.length <= 1) return candidates[0];
  for (const key of ["id", "label", "serial"] as const) {
    const disk = candidates.find((one) => given[key] && one[key] === given[key]);
    if (disk) return disk;
  }
  const keys = candidates.map(({ id, path }) => `"id: ${id}" (now at ${path})`).join(" or ");
  field.refuse(`is ambiguous: several disks have had this path; add ${keys}`);
  return undefined;
}

/** The first entry is the OS disk, unless it looks as if that was deleted from the file. */
function afterOsDisk(disks: readonly Entry[], entries: readonly Entry[]): Reading<Entry> {
  const [osdisk, ...others] = disks;
  const [first, ...rest] = entries;
  if (osdisk === undefined || first === undefined) return { pairs: new Map() };
  const canBeOther = rest.length < others.length && !agrees(osdisk, first);
  const rivals = others.filter((disk) => canBeOther && agrees(disk, first));
  if (rivals.length > 0 || osdisk.label && first.label) {
    return { doubt: { entries: [first], devices: [osdisk, ...rivals] } };
  }
  const reading = readingOf(others, rest, EVIDENCE);
  return "doubt" in reading ? reading : { pairs: new Map([[first, osdisk], ...reading.pairs]) };
}

const EVIDENCE: Evidence<Entry> = {
  agrees,
  isAlike: hasItsSize,
  mayBecome: (disk, entry) => hasItsSize(disk, entry) || disk.size < entry.size,
  // If it would shrink, the host says so.
  isLastResort: () => true,
  resizes: (disk, entry) => !hasItsSize(disk, entry),
};

/** An entry with an image need not have a size. */
function hasItsSize(disk: Disk, entry: Entry): boolean {
  return entry.size === 0 || disk.size === entry.size;
}

function agrees(disk: Disk, entry: Entry): boolean {
  const { pool, given = {} } = entry.draft ?? {};
  const settings = (one: Disk): Disk =>
    completeDisk({ ...one, ...NO_SETTINGS, prov: given.prov ? one.prov : DiskProvisioning.thin });
  return hasItsSize(disk, entry) && isSameData(settings(disk), settings(entry)) &&
    (pool === undefined || isBelow(disk.path, pool));
}

/** Blanks what says which disk it is, how large, and where its first content came from. */
const NO_SETTINGS = {
  ...{ id: undefined, label: undefined, path: "", size: 0, man: DiskManagement.managed },
  ...{ image: undefined, source: undefined, linked: undefined, backup: undefined },
} as const;

function refuse({ entries, devices }: Doubt<Entry>): void {
  const keys = devices.map(({ path, size, label }) =>
    `"path: ${path}" (${[label, size > 0 && formatSize(size)].filter(Boolean).join(", ") || "size unknown"})`
  );
  const hint = entries.length === 1 ? "; for a new disk, add a path that is free" : "";
  for (const { draft } of entries) {
    draft?.field.refuse(`is ambiguous: add ${keys.join(" or ")} to the entry that means that disk${hint}`);
  }
}

function wouldCreate({ given }: DiskDraft): boolean {
  const { size, prov, device } = completeDisk({ path: "", size: given.image ? 1 : 0, ...given });
  return size > 0 && prov !== DiskProvisioning.none && device === DiskDevice.disk;
}
