// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname, resolve } from "node:path/posix";
import { logFailure } from "../diagnostics/defect.ts";
import { inNetworkPool } from "../model/storage/disk_ref.ts";
import type { Mode } from "../model/dry_run.ts";
import { errorDetail, ignoring, isInvalid, VirtxError } from "../model/error.ts";
import { coded } from "../model/message_codes.ts";
import { mention, type MessageLike, msg, safe } from "../model/message.ts";
import type { Clock } from "../std/clock.ts";
import type { FaultHook } from "../std/fault.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { type Files, parentOf } from "../posix/files.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";
import { type FileMark, isSameFile } from "./drivers/file_mark.ts";
import { deletableAt, IMAGE_DIRECTORY_MODE, ImageFiles } from "./image_files.ts";
import { type ImageFormat, nameBelowRoot, splitName } from "./location.ts";
import type { Pools } from "./pools.ts";
import { backingName, hasRawBase, QCOW2_START_BYTES } from "./formats/qcow2.ts";
import { entryName, TRASH, TrashClaims } from "./trash_claims.ts";
import { isStateCopy, statePartAt } from "./state_files.ts";
import {
  type Located,
  type TrashedVolumes,
  TrashEntries,
  type TrashEntry,
  type TrashOwner,
} from "./trash_entries.ts";
import type { RestoreTarget, TrashInfo } from "./trash_info.ts";
import { type Removal, type RemovalOutcome, TrashRemoval } from "./trash_removal.ts";
import { quoteIfNeeded } from "../std/quote.ts";

/** The name of a file that is written to read the storage's clock. */
const PROBE = /^\.now\.[0-9a-f-]{36}\.tmp$/;

/** What the trash needs to know about VMs. */
export interface KnownVms {
  /**
   * Whether any host has defined the VM.
   * @throws VirtxError if that is unknown at the moment
   */
  isDefined(vm: string): Promise<boolean>;
  /** Gives up the paths that a restore has reserved for a VM which was not defined after all. */
  release(vm: string, paths: readonly string[]): Promise<void>;
  /** Which of the files VMs use. */
  used(paths: readonly string[]): Promise<{ has(path: string): boolean }>;
  /** Takes care of the copies of state that a finished restore has put back. */
  returned?(info: TrashInfo, copies: readonly string[]): Promise<void>;
}

export interface TrashOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly pools: Pick<Pools, "requireRight" | "isLocal">;
  readonly volumes?: TrashedVolumes;
  /** This host's UUID. */
  readonly hostUuid: string;
  /** How long deleted files can be restored, or 0 for not at all. */
  readonly graceMs: number;
  readonly clock: Clock;
  readonly log: Logger;
  /** Receives reports of files that virtxd did not mean to delete. */
  readonly health?: Health | undefined;
  /** Fault points: `recorded`, `renamed`, `linked`, `unlinked`, `moved`, `claimed`, `emptied`. */
  readonly fault: FaultHook;
}

/** The backing file in the header of a deleted image. */
export interface NamedBase {
  readonly path: string;
  readonly format: ImageFormat;
  /** Whether the header names it from the image's directory. */
  readonly isRelative: boolean;
}

/** The files of an entry that is restored. */
export interface ReturnedFiles {
  /** With the paths to which its files go. */
  readonly info: TrashInfo;
  /** The paths that have their file afterwards. */
  readonly back: readonly string[];
  /** Those of them that had no file before. */
  readonly free: readonly string[];
}

/**
 * The trash: takes files that leave /vms/ds ({@link TrashRemoval}), restores them, and deletes them for good.
 *
 * The files that one change deletes form an entry: the directory `.virtxd/trash/<id of the change>` with
 * info.json and the numbered files. A host that restores or empties an entry claims it first
 * ({@link TrashClaims}).
 *
 * A clock that jumps must not empty the trash. So the time of a deletion is the later one of the storage's
 * clock and this host's, and an entry has expired when both say so.
 */
export class Trash {
  readonly #o: TrashOptions;
  readonly #entries: TrashEntries;
  readonly #images: ImageFiles;
  readonly #claims: TrashClaims;
  readonly #removal: TrashRemoval;
  /** The entries that looked unfinished at the last {@link tidy}. */
  #unfinished: ReadonlySet<string> = new Set();
  /** The entries that are reported because of a file that virtxd did not mean to delete. */
  readonly #reported = new Set<string>();

  constructor(options: TrashOptions) {
    this.#o = options;
    this.#entries = new TrashEntries(options.tree, options.pools, options.hostUuid, options.volumes);
    this.#images = new ImageFiles(options.tree);
    this.#claims = new TrashClaims(options);
    this.#removal = new TrashRemoval({
      ...options,
      entries: this.#entries,
      empty: async (id) => void await this.empty(id),
      reportForeign: (id, paths) => this.#reportForeign(id, paths),
    });
  }

  /** How long deleted files can be restored, or 0 for not at all. */
  get graceMs(): number {
    return this.#o.graceMs;
  }

  /**
   * Identifies the file at a path, or returns undefined if there is none.
   * @throws VirtxError invalid: it is not a regular file
   */
  async mark(path: string): Promise<FileMark | undefined> {
    return await this.#images.mark(path);
  }

  /** See {@link TrashRemoval.requireTakes}. */
  async requireTakes(paths: readonly string[], otherwise: MessageLike, mode: Mode = {}): Promise<void> {
    await this.#removal.requireTakes(paths, otherwise, mode);
  }

  /**
   * Moves the files of a change into the trash. May be repeated, also after a crash at any point, and then
   * does the rest.
   */
  async put(removal: Removal): Promise<RemovalOutcome> {
    return await this.#removal.put(removal);
  }

  /** Whether {@link put} would make a new entry for a change, and keep it. */
  async wouldRecord(id: string, untilEmptied = false): Promise<boolean> {
    return (untilEmptied || this.#o.graceMs > 0) && await this.#entries.info(entryName(id)) === undefined;
  }

  /** Moves a copy of state into an entry that lacks it. @throws VirtxError not_found, conflict */
  async add(id: string, path: string): Promise<void> {
    await onStorage(`Cannot add to trash entry ${id}`, () =>
      this.#claims.borrow(id, async (directory) => {
        const info = await this.#entries.info(directory);
        const mark = await this.#images.mark(path);
        if (info === undefined || mark === undefined) {
          throw new VirtxError("conflict", msg`a file is missing`);
        }
        const n = Math.max(-1, ...info.files.map((file) => file.n)) + 1;
        await this.#files.rename(this.#tree.at(nameBelowRoot(path)), this.#tree.at(`${directory}/${n}`));
        const file = { n, path, sizeBytes: mark.bytes, mark, pool: "" };
        await this.#entries.rewrite(directory, { ...info, files: [...info.files, file] });
      }));
  }

  /** See {@link TrashEntries.all}. */
  async list(wanted?: (owner: TrashOwner) => boolean): Promise<TrashEntry[]> {
    return await onStorage("Cannot read the trash", () => this.#entries.all(wanted));
  }

  /** How many MiB emptying the trash would free in a pool, by its path. */
  async mibIn(pool: string): Promise<number> {
    const entries = (await this.list()).filter(({ busy }) => !busy);
    return entries.reduce((sum, { mibByPool }) => sum + (mibByPool?.get(pool) ?? 0), 0);
  }

  /** The backing files that deleted images name, each with its entry and the name of its VM. */
  async bases(): Promise<readonly { readonly base: string; readonly id: string; readonly name: string }[]> {
    const found: { base: string; id: string; name: string }[] = [];
    for (const entry of await this.list()) {
      for (const { path } of (await this.basesIn(entry)).values()) {
        found.push({ base: path, id: entry.id, name: entry.info?.name ?? "" });
      }
    }
    return found;
  }

  /** What the headers of an entry's images name, by the original paths of these. */
  async basesIn({ images }: TrashEntry): Promise<ReadonlyMap<string, NamedBase>> {
    const bases = new Map<string, NamedBase>();
    for (const [path, trashed] of images ?? []) {
      try {
        const start = await this.#files.readStart(trashed, QCOW2_START_BYTES);
        const name = backingName(start);
        if (!name) continue;
        const format = hasRawBase(start) ? "raw" : "qcow2";
        bases.set(path, { path: resolve(dirname(path), name), format, isRelative: !name.startsWith("/") });
      } catch (error) {
        if (!isInvalid(error)) throw error; // a damaged image needs nothing
      }
    }
    return bases;
  }

  /**
   * Whether a host is working on an entry with a file from this path. While that is restored, it has a name
   * in the trash as well.
   */
  async isBusyWith(path: string): Promise<boolean> {
    return (await this.list()).some(({ busy, info }) =>
      busy && info?.files.some((file) => placeOf(file.path, info.target) === path)
    );
  }

  /**
   * Restores all files of an entry, or none. Then calls `define` with the paths of all files, and with those
   * paths that had no file before. If that fails, the files return to the trash.
   * @param prepare called before the first file is back, with the paths that have no file
   * @param target other paths for some files. The callbacks get the info with these
   * @returns the paths of the restored files
   * @throws VirtxError not_found; conflict: a path is taken; what `define` and `prepare` throw
   */
  async restore(
    id: string,
    define: (info: TrashInfo, paths: readonly string[], free: readonly string[]) => Promise<void> = () =>
      Promise.resolve(),
    prepare: (info: TrashInfo, free: readonly string[]) => Promise<void> = () => Promise.resolve(),
    target?: RestoreTarget,
  ): Promise<readonly string[]> {
    return await this.#claiming(id, "restore", async (directory) => {
      const { stored, info, files, free } = await this.#restorable(id, directory, target);
      const paths = files.map(({ path }) => path);
      if (target || stored.target) await this.#entries.rewrite(directory, { ...stored, target });
      await prepare(info, free);
      const linked: Located[] = [];
      try {
        // The recovery relies on this order: if the disks are back, the copies of state have been too.
        for (const file of [...files.filter(isCopy), ...files.filter((file) => !isCopy(file))]) {
          if (file.bin) {
            if (await file.bin.restore(file)) linked.push(file);
            continue;
          }
          await this.#tree.make(splitName(nameBelowRoot(file.path)).directory, IMAGE_DIRECTORY_MODE);
          if (await this.#images.link(file.trashed, file.original)) linked.push(file);
          await this.#files.syncDirectory(parentOf(file.original));
          await this.#o.fault("linked");
        }
        await define(info, [...paths, ...await this.#stayed(info, paths)], linked.map(({ path }) => path));
      } catch (error) {
        await this.#takeBack(directory, linked);
        throw error;
      }
      for (const { trashed, bin } of files) if (!bin) await this.#files.unlink(trashed);
      await this.#o.fault("emptied");
      await this.#forget(id, directory, info);
      return paths;
    });
  }

  /** An entry with the paths to which its files would go, and those of them that have no file. */
  async #restorable(id: string, directory: string, target: RestoreTarget | undefined) {
    const { info: stored, files: located } = await this.#entries.whole(id, directory);
    // Another host may have released the claim of a restore that was interrupted.
    for (const file of stored.target ? located.filter(({ path }) => !statePartAt(path)) : []) {
      const earlier = this.#placed(file, stored.target);
      if (earlier.path === placeOf(file.path, target) || !await this.#entries.isBack(earlier)) continue;
      const why = `an interrupted restore has put "${file.path}" at "${earlier.path}"; repeat that restore`;
      throw new VirtxError("conflict", why);
    }
    const files = located.map((file) => this.#placed(file, target));
    const listed = stored.files.map((file) => ({ ...file, path: placeOf(file.path, target) }));
    const way = stored.xml === undefined
      ? ""
      : msg`, or give the VM another name and free paths: [virtx trash restore ${
        mention.value(id)
      } --name NAME]`;
    return { stored, info: { ...stored, files: listed }, files, free: await this.#requireFree(files, way) };
  }

  #placed(file: Located, target: RestoreTarget | undefined): Located {
    const path = placeOf(file.path, target);
    return { ...file, path, original: file.bin ? "" : this.#tree.at(deletableAt(path).name) };
  }

  /** The files of an entry that the trash could not take, and that are still in place. */
  async #stayed({ files }: TrashInfo, taken: readonly string[]): Promise<readonly string[]> {
    const stayed: string[] = [];
    for (const { path, mark } of files.filter(({ path }) => !taken.includes(path))) {
      const found = await this.#entries.mark(path);
      if (found !== undefined && isSameFile(found, mark)) stayed.push(path);
    }
    return stayed;
  }

  /**
   * Deletes an entry for good, except for files that virtxd did not mean to delete.
   * @param options force: delete those too, and whatever cannot be read
   * @throws VirtxError not_found; conflict: something is left
   */
  async empty(id: string, { force = false } = {}): Promise<TrashInfo | undefined> {
    return await this.#claiming(id, "empty", async (directory) => {
      const { info, files, foreign } = await this.#emptiable(id, directory, force);
      for (const volume of info?.files ?? []) await (await this.#entries.binOf(volume.path))?.purge(volume);
      for (const file of files) {
        if (!foreign.includes(file) && !inNetworkPool(file.path)) await this.#files.unlink(file.trashed);
      }
      await this.#o.fault("emptied");
      requireNoForeign(foreign);
      await this.#forget(id, directory, info);
      return info;
    });
  }

  /** The dry run of {@link restore}, as far as the files go. */
  async checkRestore(id: string, target?: RestoreTarget): Promise<ReturnedFiles> {
    return await onStorage(`Cannot restore trash entry ${id}`, async () => {
      const { info, files, free } = await this.#restorable(id, await this.#claims.unclaimed(id), target);
      const paths = files.map(({ path }) => path);
      return { info, back: [...paths, ...await this.#stayed(info, paths)], free };
    });
  }

  /** The dry run of {@link empty}. */
  async checkEmpty(id: string, force: boolean): Promise<void> {
    await onStorage(`Cannot empty trash entry ${id}`, async () => {
      requireNoForeign((await this.#emptiable(id, await this.#claims.unclaimed(id), force)).foreign);
    });
  }

  /** The files of an entry that is to be emptied, and those of them that have to stay. */
  async #emptiable(id: string, directory: string, force: boolean) {
    const info = await this.#entries.info(directory).catch((error) => {
      if (force) return undefined;
      const advice = coded("force_deletes", msg`use --force to remove everything in it`);
      throw new VirtxError("conflict", msg`${errorDetail(error)}; ${advice}`);
    });
    const located = info && await this.#entries.there(id, directory, info);
    if (info && located && !force) await this.#entries.requirePools(id, info, located);
    const files = located ?? await this.#entries.numbered(directory);
    return { info, files, foreign: force ? [] : files.filter(({ isForeign }) => isForeign) };
  }

  /**
   * Settles what was interrupted when virtxd or this host ended. A restore that lacked only its clean-up is
   * finished. For any other restore, the files return to the trash unless a VM uses them by now, and the
   * entry can be restored or emptied again.
   * @returns whether everything is settled; otherwise try again
   */
  async settle(vms: KnownVms): Promise<boolean> {
    return await onStorage("Cannot recover the trash", async () => {
      let isSettled = true;
      for (const left of await this.#claims.left()) {
        const { id } = left;
        try {
          await this.#claims.takeUp(left, async (directory) => {
            const isOver = await this.#end(id, directory, vms);
            this.#o.log.info("recovered work on the trash that was cut off", { entry: id, finished: isOver });
            return isOver;
          });
        } catch (error) {
          isSettled = false;
          logFailure(this.#o.log, "warn", "cannot recover work on the trash that was cut off yet", error, {
            entry: id,
          });
        }
      }
      return isSettled;
    });
  }

  /**
   * Deletes expired entries, releases claims of hosts that were interrupted, and reports files that virtxd
   * did not mean to delete. Any host may do that at any time.
   */
  async tidy(): Promise<void> {
    await onStorage("Cannot tidy the trash", () => this.#tidy());
  }

  /**
   * Makes sure that no other file has one of the paths.
   * @param way what else the user can do
   * @returns those that have no file at all; an interrupted restore may have put some back
   */
  async #requireFree(files: readonly Located[], way: MessageLike): Promise<readonly string[]> {
    const free: string[] = [];
    for (const { path, mark, trashed, original, bin } of files) {
      if (bin) {
        if (await this.#entries.mark(path) === undefined) free.push(path);
        else if (await bin.find({ path, mark }) !== "named") throw taken(path, way);
        continue;
      }
      const { directory } = deletableAt(path);
      const isFree = (await this.#tree.missing(directory)).length > 0 || !await this.#files.lstat(original);
      if (isFree) free.push(path);
      else if (!await this.#images.isOne(trashed, original)) throw taken(path, way);
    }
    return free;
  }

  async #claiming<T>(id: string, verb: string, task: (directory: string) => Promise<T>): Promise<T> {
    return await onStorage(`Cannot ${verb} trash entry ${id}`, () => this.#claims.run(id, task));
  }

  /**
   * Whether an entry whose restore or deletion was interrupted is finished. What is left of it is deleted
   * then.
   */
  async #end(id: string, directory: string, vms: KnownVms): Promise<boolean> {
    const known = await this.#entries.whole(id, directory).catch(ignoring("conflict"));
    // Without files, nothing shows how far an undo came. It refuses to be repeated.
    if (known === undefined || known.info.files.length === 0) return false;
    const { info } = known;
    const files = known.files.map((file) => this.#placed(file, info.target));
    const vm = info.target?.vm ?? info.vm;
    const back: Located[] = [];
    for (const file of files) if (await this.#entries.isBack(file)) back.push(file);
    const lacksVm = files.length > 0 && !await isInForce(info, vms);
    if (lacksVm) await vms.release(vm, files.map(({ path }) => path));
    // Copies of state are removed as soon as the VM has their content.
    const needed = info.files.every(isCopy) ? files : files.filter((file) => !isCopy(file));
    // All files are back, and the VM has them, before the first name in the trash is removed.
    if (needed.every((file) => back.includes(file)) && !lacksVm) {
      for (const { trashed, bin } of files) if (!bin) await this.#files.unlink(trashed);
      await this.#forget(id, directory, info);
      await vms.returned?.(info, back.filter(isCopy).map(({ path }) => path));
      return true;
    }
    const used = await vms.used(back.map(({ path }) => path));
    await this.#takeBack(directory, back.filter(({ path }) => !used.has(path)));
    return false;
  }

  /**
   * Takes restored files back. A file that no longer has its name in the trash stays: this host may have been
   * suspended, and another one may have restored the entry in the meantime.
   */
  async #takeBack(directory: string, files: readonly Located[]): Promise<void> {
    for (const file of files) {
      const isOurs = await this.#files.lstat(this.#tree.at(directory)) !== undefined;
      if (isOurs) await file.bin?.put(file);
      if (
        !isOurs || file.bin || !await this.#files.lstat(file.trashed) || !await this.#entries.isBack(file)
      ) continue;
      await this.#files.unlink(file.original);
      await this.#images.prune(splitName(nameBelowRoot(file.path)).directory);
    }
  }

  async #tidy(): Promise<void> {
    if ((await this.#tree.missing(TRASH)).length > 0) return;
    const entries = await this.#entries.all();
    await this.#claims.giveBack();
    await this.#sweep(entries);
    // Reading the storage's clock writes a file, so it is only asked to confirm an expiry.
    if (!entries.some(({ info }) => info && info.until <= this.#o.clock())) return this.#report(entries);
    const now = Math.min(await this.#entries.now(), this.#o.clock());
    for (const { id, info, busy, files } of entries) {
      const isExpired = info !== undefined && info.until <= now && !busy;
      if (!isExpired || files.some(({ state }) => state === "foreign")) continue;
      await this.#emptyExpired(id, info);
    }
    this.#report(entries);
  }

  /** Removes entries without content that were already there at the last look. */
  async #sweep(entries: readonly TrashEntry[]): Promise<void> {
    // A deletion starts with an empty directory, and emptying may end with one.
    const bare = entries.filter(({ busy, damage }) => !busy && damage !== "").map(({ id }) => id);
    for (const id of bare.filter((id) => this.#unfinished.has(id))) {
      await this.#files.rmdirIfEmpty(this.#tree.at(entryName(id)));
    }
    const probes = (await this.#files.names(this.#tree.at(TRASH))).filter((name) => PROBE.test(name));
    for (const name of probes.filter((name) => this.#unfinished.has(name))) {
      await this.#files.unlink(this.#tree.at(`${TRASH}/${name}`));
    }
    this.#unfinished = new Set([...bare, ...probes]);
  }

  async #forget(id: string, directory: string, info: TrashInfo | undefined): Promise<void> {
    await this.#entries.forget(id, directory, info);
    this.#clear(id);
  }

  async #emptyExpired(id: string, { name, deletedAt }: TrashInfo): Promise<void> {
    try {
      await this.empty(id);
      const deleted = new Date(deletedAt).toISOString();
      this.#o.log.info("the trash is emptied of what has expired", { entry: id, name, deleted });
    } catch (error) {
      // Another host may have been faster.
      logFailure(this.#o.log, "debug", "cannot empty a trash entry", error, { entry: id });
    }
  }

  #report(entries: readonly TrashEntry[]): void {
    for (const id of this.#reported) if (!entries.some((entry) => entry.id === id)) this.#clear(id);
    for (const { id, files } of entries) {
      const foreign = files.filter(({ state }) => state === "foreign").map(({ path }) => path);
      if (foreign.length > 0) this.#reportForeign(id, foreign);
      else this.#clear(id);
    }
  }

  #reportForeign(id: string, paths: readonly string[]): void {
    this.#reported.add(id);
    const reason = msg`the trash has a file that nobody deleted, from
      ${paths.map(quoteIfNeeded).join(", ")}; [virtx trash restore ${id}] puts it back once its path is
      free, [virtx trash empty --force ${id}] deletes it`;
    this.#o.health?.report(causeOf(id), {
      code: "trash_foreign_file",
      subject: `object:trash/${id}`,
      reason,
    });
  }

  #clear(id: string): void {
    if (this.#reported.delete(id)) this.#o.health?.clear(causeOf(id));
  }

  get #tree(): Tree {
    return this.#o.tree;
  }

  get #files(): Files {
    return this.#o.tree.files;
  }
}

function requireNoForeign(foreign: readonly { readonly path: string }[]): void {
  if (foreign.length === 0) return;
  const paths = foreign.map(({ path }) => `"${path}"`).join(", ");
  throw new VirtxError(
    "conflict",
    msg`what was at ${safe(paths)} is not what was deleted; restore it, or empty it with force`,
  );
}

/** Whether the VM has what an interrupted restore was to give it, if that was more than files. */
async function isInForce({ vm, xml, files, target }: TrashInfo, vms: KnownVms): Promise<boolean> {
  if (!target?.isUndo) return xml === undefined || await vms.isDefined(target?.vm ?? vm);
  if (!await vms.isDefined(vm)) return false;
  const disks = files.filter((file) => !isCopy(file)).map(({ path }) => placeOf(path, target));
  const used = await vms.used(disks);
  return disks.some((path) => used.has(path));
}

function placeOf(path: string, target: RestoreTarget | undefined): string {
  return target?.paths[path] ?? path;
}

function isCopy({ path }: { readonly path: string }): boolean {
  return isStateCopy(path);
}

function taken(path: string, way: MessageLike): VirtxError {
  return new VirtxError("conflict", msg`"${mention.path(path)}" exists; move it away first${way}`);
}

function causeOf(id: string): string {
  return `trash ${id}`;
}
