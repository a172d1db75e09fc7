// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Decides what each file of a pool is. The definitions of all hosts name the VMs of most. The disks that
 * remain go through the check that guards every deletion (DiskOwners.find), which also knows ownership
 * records, backing files and other paths to a file. Only what passes that and all else here is an orphan.
 */
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { HostState } from "../../model/enums.ts";
import { errorMessage, isAway, VirtxError } from "../../model/error.ts";
import { diskRef, inNetworkPool, mayBeQcow2 } from "../../model/storage/disk_ref.ts";
import { errnoCode } from "../../posix/errno.ts";
import type { Tree } from "../../posix/tree.ts";
import type { Clock } from "../../std/clock.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { listed } from "../../std/listed.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { TrashEntry } from "../../storage/trash_entries.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import type { LastOwners } from "../ownership/last_owners.ts";
import { doubt, fileItems, groupItem, type Item, trashedVolumes, volumeItem } from "./items.ts";
import { neededByTrash, readReferences, type References, type ReferenceSources } from "./references.ts";
import { PARALLEL_READS, walkPool } from "./walk.ts";
import { quoteIfNeeded } from "../../std/quote.ts";

/** How many disks one search for owners takes. Each search looks at the files of all VMs. */
const DISKS_PER_SEARCH = 500;
/** A file that was written more recently may be a copy in progress. */
const QUIET_MS = 60_000;

export interface SurveyOptions extends ReferenceSources {
  /** /vms */
  readonly tree: Tree;
  readonly storage: Pick<Storage, "disks" | "paths" | "pools" | "trash">;
  readonly inventory: Pick<Inventory, "hosts" | "host" | "vm">;
  readonly owners: Pick<DiskOwners, "find">;
  readonly lastOwners: Pick<LastOwners, "find">;
  /** Why this host may not know all hosts and VMs. */
  readonly unsure: () => string | undefined;
  readonly clock: Clock;
}

/** A pool that this host can read. */
export interface SurveyedPool {
  readonly path: string;
  /** Undefined for a file pool. */
  readonly volumes?: () => Promise<readonly { readonly name: string; readonly bytes: number }[]>;
}

/**
 * Everything in a pool, the largest first.
 * @param only returns just these disks, which spares the checks of the others
 */
export async function surveyPool(
  o: SurveyOptions,
  pool: SurveyedPool,
  signal: AbortSignal,
  only?: ReadonlySet<string>,
): Promise<readonly Item[]> {
  const trash = await o.storage.trash.list();
  // Files come before definitions: a disk is recorded before it is created, so no new one is missed.
  const all = await itemsOf(o, pool, trash, signal, only !== undefined);
  const references = await readReferences(o, signal);
  for (const item of all) attribute(o, item, references);
  await protectBases(o, all, trash, signal);
  const items = all.filter(({ path, parts }) => only === undefined || only.has(path) && parts.length > 0);
  await protectOwned(o, items, signal);
  const unknown = whyUnknown(o);
  await forEachConcurrently(PARALLEL_READS, orphansIn(items), async (item) => {
    signal.throwIfAborted();
    if (unknown !== undefined) doubt(item, unknown);
    else await inspect(o, item, only !== undefined).catch((error) => doubt(item, reasonUnlessAway(error)));
  });
  return items.sort((a, b) => b.bytes - a.bytes || (a.path < b.path ? -1 : 1));
}

async function itemsOf(
  { tree, storage: { pools } }: SurveyOptions,
  { path, volumes }: SurveyedPool,
  trash: readonly TrashEntry[],
  signal: AbortSignal,
  skipsOwn: boolean,
): Promise<Item[]> {
  if (volumes) {
    const named = (await volumes()).map(({ name, bytes }) => volumeItem(`${path}/${name}`, bytes));
    return [...named, ...trashedVolumes(path, trash)];
  }
  const mounted = new Set(pools.mounted().keys());
  const { files, groups } = await walkPool(path, { tree, mounted, skipsOwn, signal });
  return [...fileItems(files), ...groups.map((group) => groupItem(group, trash))];
}

/** Gives an item the VMs whose definitions name it. */
function attribute({ storage, monitor, inventory }: SurveyOptions, item: Item, references: References): void {
  const users = new Map(item.parts.flatMap((path) => [...references.get(path) ?? []]));
  if (users.size === 0) return;
  // In a local pool, each host may have its own file at a path. But a bind mount looks local, too.
  const isLocal = storage.pools.isLocal(item.path);
  item.vms = [...users].filter(([, host]) => !isLocal || host === monitor.uuid).map(([vm]) => vm).sort();
  if (item.vms.length === 0) {
    const names = listed([...users.keys()].map((vm) => inventory.vm(vm)?.name ?? vm).map(quoteIfNeeded));
    doubt(item, `${names} on another host has a disk with this path, which may be the same file`);
  } else if (item.kind !== "iso") Object.assign(item, { kind: "disk", note: "" });
}

/** Keeps the disks on which the trash, or an image without a VM, depends. */
async function protectBases(
  { storage }: SurveyOptions,
  items: readonly Item[],
  trash: readonly TrashEntry[],
  signal: AbortSignal,
): Promise<void> {
  const orphans = new Map(
    orphansIn(items).flatMap((item) => item.parts.map((path) => [path, item] as const)),
  );
  if (orphans.size === 0) return;
  for (const [path, name] of neededByTrash(trash)) keep(orphans.get(path), `needed by ${name} in the trash`);
  for (const { base, name } of await storage.trash.bases()) {
    // A deleted disk's own layers name its old path, which a later disk may have.
    const isOwn = trash.some(({ info }) =>
      info?.name === name && info.files.some(({ path }) => path === base)
    );
    if (!isOwn) keep(orphans.get(base), `backing file of a disk of ${name} in the trash`);
  }
  const images = items.filter(({ vms }) => vms.length === 0).flatMap((item) =>
    item.parts.filter(mayBeQcow2).map((path) => ({ path, item }))
  );
  await forEachConcurrently(PARALLEL_READS, images, async ({ path, item }) => {
    signal.throwIfAborted();
    // An image without a VM whose header cannot be read needs nothing.
    const base = await storage.paths.backingFile(path).catch((error) => void reasonUnlessAway(error));
    const needed = base && orphans.get(base.path);
    if (needed !== item) keep(needed, `backing file of ${quoteIfNeeded(path)}`);
  });
}

/** Keeps the disks that a record, libvirt or the header of a VM's image gives to a VM. */
async function protectOwned(
  { owners }: SurveyOptions,
  items: readonly Item[],
  signal: AbortSignal,
): Promise<void> {
  const orphans = orphansIn(items);
  for (let at = 0; at < orphans.length; at += DISKS_PER_SEARCH) {
    signal.throwIfAborted();
    const batch = orphans.slice(at, at + DISKS_PER_SEARCH);
    const { any, perhaps } = await owners.find(batch.flatMap(({ parts }) => parts), "", { bases: true });
    for (const item of batch) {
      const path = item.parts.find((part) => any.has(part));
      if (path === undefined) continue;
      if (perhaps.get(path) === any.get(path)) doubt(item, `may belong to ${any.get(path)}`);
      else keep(item, `belongs to ${any.get(path)}`);
    }
  }
}

/** Why the recorded definitions may lack a disk: a host that is away cannot record what virsh does there. */
function whyUnknown({ inventory, monitor, unsure }: SurveyOptions): string | undefined {
  const away = [...inventory.hosts()].filter(({ uuid, cstate, conditions = [] }) =>
    uuid !== monitor.uuid && (cstate !== HostState.active || conditions.length > 0)
  );
  if (away.length === 0) return unsure();
  return `no known VM has it, but the VMs of ${
    listed(away.map(({ def }) => def.name).sort())
  } cannot be checked`;
}

/** The last checks of a disk that no VM has. A kept one is only an orphan to whoever names it. */
async function inspect(
  { storage, lastOwners, monitor, clock }: SurveyOptions,
  item: Item,
  isNamed: boolean,
): Promise<void> {
  const { path } = item;
  for (const part of diskRef(path).inFilePool ? item.parts : []) {
    if (await storage.paths.isLocked(part)) return doubt(item, "a program has locked it");
    if (!isNamed && await storage.pools.missedLocks(part)) {
      return doubt(item, "a program on another host may have it open: the pool's locks miss a host");
    }
  }
  if (inNetworkPool(path)) item.id = (await storage.disks.mark(path))?.inode;
  const last = await lastOwners.find(path, monitor.uuid);
  if (last?.kept && !isNamed) keep(item, `kept as "${last.kept.label}" for the next VM named ${last.name}`);
  else if (last !== undefined) item.note = `last used by ${last.name}`;
  else if (Math.abs(clock() - item.modifiedAt) < QUIET_MS) {
    doubt(item, "it was written less than a minute ago");
  }
}

function orphansIn(items: readonly Item[]): Item[] {
  return items.filter(({ kind }) => kind === "orphan");
}

function keep(item: Item | undefined, why: string): void {
  if (item?.kind === "orphan") Object.assign(item, { kind: "disk", note: why });
}

/** One bad file must not hide the others. Storage that does not answer ends the survey. */
function reasonUnlessAway(error: unknown): string {
  const isOfFile = error instanceof VirtxError ? !isAway(error) : errnoCode(error) !== undefined;
  if (!isOfFile) throw error;
  return errorMessage(error);
}
