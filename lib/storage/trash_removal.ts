// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import { UNTIL_EMPTIED } from "../model/storage/trash.ts";
import { inNetworkPool } from "../model/storage/disk_ref.ts";
import type { Mode } from "../model/dry_run.ts";
import { errorMessage, isInvalid, VirtxError } from "../model/error.ts";
import { mention, type MessageLike, msg } from "../model/message.ts";
import type { Clock } from "../std/clock.ts";
import type { FaultHook } from "../std/fault.ts";
import type { Logger } from "../diagnostics/log.ts";
import { errnoCode, systemReason } from "../posix/errno.ts";
import { type Files, parentOf } from "../posix/files.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";
import { type FileMark, isSameFile } from "./drivers/file_mark.ts";
import { deletableAt, IMAGE_DIRECTORY_MODE, ImageFiles } from "./image_files.ts";
import { nameBelowRoot, splitName } from "./location.ts";
import { isDiskFull } from "./disk_full.ts";
import { entryName } from "./trash_claims.ts";
import { trashedName, type TrashEntries } from "./trash_entries.ts";
import type { Replacement, TrashedFile, TrashInfo } from "./trash_info.ts";

/**
 * How long other hosts leave files alone that are to be deleted at once. If the host that moves them is
 * interrupted, others delete them after that.
 */
const MOVING_MS = 600_000;

/** The files that a change deletes, as decided. */
export interface Removal {
  /** The id of the change, a UUID. */
  readonly id: string;
  /** The VM's UUID and name. */
  readonly vm: string;
  readonly name: string;
  /** The UUID of the host that carries it out. */
  readonly host: string;
  /** The VM's definition, if the VM itself is deleted. */
  readonly xml: string | undefined;
  readonly replaced?: Replacement | undefined;
  /** Set if replaced disks stay in place, as unmanaged ones do. The entry is then needed without files. */
  readonly hasRetained?: boolean | undefined;
  /** Set for the state of disks that are outside the trash. It is kept until somebody empties it. */
  readonly leftover?: true | undefined;
  /** Set if it is kept until somebody empties it, also if the trash is disabled. */
  readonly untilEmptied?: true | undefined;
  /** For a deleted VM: whether apply has pruned it. */
  readonly pruned?: boolean | undefined;
  /** For a deleted VM: whether a NIC escaped its firewall groups. */
  readonly wasUnfiltered?: boolean | undefined;
  /** The files: the path in the definition, and which file that was. Always in the same order. */
  readonly files: readonly { readonly path: string; readonly mark: FileMark }[];
  /** Whether to delete them for good at once. */
  readonly now: boolean;
}

/** The result of a {@link Removal}. */
export interface RemovalOutcome {
  /** What could not be removed, and why. */
  readonly failures: readonly string[];
  /** Until when it can be restored, in UTC milliseconds, or undefined if it cannot. */
  readonly until: number | undefined;
}

export interface TrashRemovalOptions {
  /** /vms/ds */
  readonly tree: Tree;
  readonly entries: TrashEntries;
  /** How long deleted files can be restored, or 0 for not at all. */
  readonly graceMs: number;
  readonly clock: Clock;
  /** Deletes an entry for good. */
  readonly empty: (id: string) => Promise<void>;
  /** Reports an entry with files that virtxd did not mean to delete. */
  readonly reportForeign: (id: string, paths: readonly string[]) => void;
  readonly log: Logger;
  /** Fault points: `recorded`, `renamed`, `linked`, `unlinked`, `moved`. */
  readonly fault: FaultHook;
}

/**
 * Moves files out of /vms/ds into the trash, so that no other file is deleted by mistake: when a deletion is
 * carried out, be it a moment or a week later, the path may name a different file. So each file is first
 * renamed into the trash, where no other tool changes it, and only there compared with what was decided. A
 * different file is put back by link(2), which replaces nothing. If its name is taken by then, it is kept,
 * and reported until an administrator restores or empties it.
 *
 * A file that the trash cannot take stays where it is, unless it was to be deleted permanently anyway.
 */
export class TrashRemoval {
  readonly #o: TrashRemovalOptions;
  readonly #images: ImageFiles;

  constructor(options: TrashRemovalOptions) {
    this.#o = options;
    this.#images = new ImageFiles(options.tree);
  }

  /**
   * Checks that the trash can take these files. Call it before the request changes anything.
   * @param otherwise what the user can ask for instead
   * @throws VirtxError conflict, no_space
   */
  async requireTakes(paths: readonly string[], otherwise: MessageLike, mode: Mode): Promise<void> {
    if (this.#o.graceMs === 0) return;
    const checked = new Set<string>();
    for (const path of paths) {
      try {
        const { name, directory } = deletableAt(path);
        const file = await this.#files.mountedFile(this.#tree.at(name));
        if (file === undefined) continue;
        if (file.isMountRoot) throw new VirtxError("conflict", msg`it is a mount point`);
        if (file.isImmutable || (await this.#files.mountedFile(parentOf(this.#tree.at(name))))?.isImmutable) {
          throw new VirtxError("conflict", msg`it or its directory is immutable (chattr)`);
        }
        for (const pool of ["", await this.#images.poolOf(directory)]) {
          if (!checked.has(pool)) await this.#entries.requireWritable(pool, mode);
          checked.add(pool);
        }
      } catch (error) {
        if (isInvalid(error)) continue; // only image files go to the trash
        const isRefusal = error instanceof VirtxError
          ? ["conflict", "storage"].includes(error.kind)
          : errnoCode(error);
        if (!isRefusal) throw error;
        const remedy = isDiskFull(error) ? msg`free some space ([virtx trash empty])` : msg`fix that`;
        const why = msg`the trash cannot take "${mention.path(path)}": ${systemReason(error)}; ${remedy}, or
          ${otherwise}`;
        throw new VirtxError(isDiskFull(error) ? "no_space" : "conflict", why, { cause: error });
      }
    }
  }

  /**
   * Moves the files of a change into the trash. May be repeated, also after a crash at any point, and then
   * does the rest.
   */
  async put(removal: Removal): Promise<RemovalOutcome> {
    const { id } = removal;
    const failures: string[] = [];
    const { graceMs, log } = this.#o;
    const isKept = removal.leftover ?? removal.untilEmptied ?? (graceMs > 0 && !removal.now);
    // A permanent deletion must work without the trash: it is how a full storage gets room.
    const unlessPermanent = (error: unknown): undefined => {
      if (isKept || errnoCode(error) === undefined) throw error;
    };
    const known = await this.#entries.info(entryName(id)).catch(unlessPermanent);
    const files = known?.files ?? await this.#decided(removal, failures);
    const isNeeded = isKept && removal.hasRetained === true;
    if (files.length === 0 && !isNeeded) return { failures, until: undefined };
    const info = known ??
      await this.#record(removal, files, isKept ? graceMs : MOVING_MS).catch(unlessPermanent);
    for (const file of files) {
      try {
        await onStorage(msg`Cannot delete disk "${file.path}"`, async () => {
          const bin = await this.#entries.binOf(file.path);
          if (bin) return await bin.put(file).then(() => info ? undefined : bin.purge(file));
          if (info === undefined) await this.#unlink(removal, file);
          else await this.#move(removal, file, isKept);
          await this.#images.prune(splitName(nameBelowRoot(file.path)).directory);
        });
      } catch (error) {
        failures.push(errorMessage(error));
        logFailure(log, "warn", "cannot remove a disk's storage", error, {
          vm: removal.vm,
          path: file.path,
        });
      }
      await this.#o.fault("moved");
    }
    if (info === undefined) return { failures, until: undefined };
    const there = isKept ? await this.#entries.there(id, entryName(id), info) : [];
    if (isNeeded || there.some(({ isForeign }) => !isForeign)) return { failures, until: info.until };
    // Only forgotten, not emptied: a file that merely seems to be missing must survive.
    if (isKept && there.length === 0 && failures.length > 0) {
      await this.#entries.forget(id, entryName(id), info);
    }
    if (!isKept) await this.#o.empty(id).catch((error) => failures.push(errorMessage(error)));
    return { failures, until: undefined };
  }

  /** The files that still have to be moved. A different file at a path is only logged. */
  async #decided(removal: Removal, failures: string[]): Promise<TrashedFile[]> {
    const files: TrashedFile[] = [];
    for (const [n, { path, mark }] of removal.files.entries()) {
      if (inNetworkPool(path)) {
        // Its pool compares the mark. So the entry is complete even if the pool is away.
        files.push({ n, path, sizeBytes: mark.bytes, mark, pool: "" });
        continue;
      }
      try {
        const found = await this.#images.mark(path);
        if (found === undefined) continue;
        if (isSameFile(found, mark)) {
          const pool = await this.#images.poolOf(deletableAt(path).directory);
          const usedBytes = pool === "" ? undefined : await this.#entries.usedBytes(path);
          files.push({ n, path, sizeBytes: mark.bytes, usedBytes, mark, pool });
        } else this.#tellOfAnother(removal, path);
      } catch (error) {
        failures.push(`Cannot delete disk "${path}": ${systemReason(error)}`);
      }
    }
    return files;
  }

  /** Creates the entry. */
  async #record(
    { id, vm, name, host, xml, pruned, wasUnfiltered, replaced, leftover, untilEmptied }: Removal,
    files: readonly TrashedFile[],
    graceMs: number,
  ): Promise<TrashInfo> {
    const deletedAt = Math.max(await this.#entries.now(), this.#o.clock());
    const until = leftover || untilEmptied ? UNTIL_EMPTIED : deletedAt + graceMs;
    const recorded = {
      vm,
      name,
      host,
      deletedAt,
      until,
      xml,
      pruned,
      wasUnfiltered,
      replaced,
      leftover,
      files,
    };
    const info = await this.#entries.begin(id, recorded);
    await this.#o.fault("recorded");
    return info;
  }

  /** Moves one file into the trash, and puts it back if it turns out to be a different one. */
  async #move(removal: Removal, file: TrashedFile, isKept: boolean): Promise<void> {
    const path = this.#tree.at(nameBelowRoot(file.path));
    const trashed = this.#tree.at(trashedName(removal.id, entryName(removal.id), file));
    if (await this.#files.lstat(trashed) === undefined) {
      if (!await this.#isStill(removal, file)) return;
      try {
        await this.#files.rename(path, trashed);
      } catch (error) {
        if (isKept || (errnoCode(error) !== "EXDEV" && !isDiskFull(error))) throw error;
        return await this.#unlink(removal, file);
      }
      await this.#o.fault("renamed");
    }
    await this.#files.syncDirectory(parentOf(trashed));
    await this.#files.syncDirectoryIfAny(parentOf(path));
    if (isSameFile(await this.#images.markAt(trashed), file.mark)) {
      this.#o.log.info("disk deleted", { path: file.path, change: removal.id });
    } else await this.#putBack(removal, file, trashed, path);
  }

  /**
   * Carries out a permanent deletion without the trash. It is compared right before. A different file that
   * gets the path in between would be lost.
   */
  async #unlink(removal: Removal, file: TrashedFile): Promise<void> {
    if (!await this.#isStill(removal, file)) return;
    const path = this.#tree.at(nameBelowRoot(file.path));
    await this.#files.unlink(path);
    await this.#files.syncDirectory(parentOf(path));
    this.#o.log.warn("disk deleted at once, as it cannot be moved into the trash", {
      path: file.path,
      change: removal.id,
    });
  }

  /** Whether the path still has the file that is to be deleted. False if it has none. */
  async #isStill(removal: Removal, { path, mark }: TrashedFile): Promise<boolean> {
    const found = await this.#images.mark(path);
    if (found === undefined) return false;
    if (isSameFile(found, mark)) return true;
    this.#tellOfAnother(removal, path);
    return false;
  }

  async #putBack(removal: Removal, file: TrashedFile, trashed: string, path: string): Promise<void> {
    this.#tellOfAnother(removal, file.path);
    try {
      await this.#tree.make(splitName(nameBelowRoot(file.path)).directory, IMAGE_DIRECTORY_MODE);
      await this.#images.link(trashed, path);
    } catch (error) {
      if (errnoCode(error) !== "EEXIST") throw error;
      const { log } = this.#o;
      log.error("a file that nobody has deleted is kept in the trash, as its name is taken", {
        path: file.path,
        entry: removal.id,
      });
      return this.#o.reportForeign(removal.id, [file.path]);
    }
    await this.#o.fault("linked");
    await this.#files.syncDirectory(parentOf(path));
    await this.#files.unlink(trashed);
    await this.#o.fault("unlinked");
    await this.#files.syncDirectory(parentOf(trashed));
  }

  #tellOfAnother({ vm, id }: Removal, path: string): void {
    this.#o.log.warn("a disk stays: another file has its path than the one that was deleted", {
      vm,
      path,
      change: id,
    });
  }

  get #entries(): TrashEntries {
    return this.#o.entries;
  }

  get #tree(): Tree {
    return this.#o.tree;
  }

  get #files(): Files {
    return this.#o.tree.files;
  }
}
