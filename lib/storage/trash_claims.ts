// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import type { FaultHook } from "../std/fault.ts";
import { hostOfId, newIdOfHost } from "../model/cluster/host_id.ts";
import type { Logger } from "../diagnostics/log.ts";
import { OWN_DIRECTORY } from "../model/paths.ts";
import { isUuid } from "../model/uuid.ts";
import { errnoCode } from "../posix/errno.ts";
import type { Files } from "../posix/files.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";

/**
 * The directory of the trash: below /vms/ds, and also below the mount point of each other file system there.
 */
export const TRASH = `${OWN_DIRECTORY}/trash`;

/** The name of a claimed entry: `.<id>.<id of the claim>.claimed`. */
const CLAIMED = /^\.([0-9a-f-]{36})\.([0-9a-f-]{36})\.claimed$/;

/** The name of an entry of the trash, below /vms/ds. */
export function entryName(id: string): string {
  return `${TRASH}/${id}`;
}

/**
 * The id of the entry in a directory of the trash, claimed or not, or undefined if the directory is not an
 * entry.
 */
export function entryOf(directory: string): string | undefined {
  const id = CLAIMED.exec(directory)?.[1] ?? directory;
  return isUuid(id) ? id : undefined;
}

/** A claimed entry, with its directory below /vms/ds. */
interface Claim {
  readonly id: string;
  readonly directory: string;
}

export interface TrashClaimsOptions {
  /** /vms/ds */
  readonly tree: Tree;
  /** This host's UUID. */
  readonly hostUuid: string;
  readonly log: Logger;
  /** Fault point: `claimed`. */
  readonly fault: FaultHook;
}

/**
 * Claims on entries of the trash. A host claims an entry by renaming its directory. Of several hosts only one
 * succeeds, and a host that was suspended finds nothing under the old name.
 *
 * The id of a claim tells the host ({@link newIdOfHost}). Only one virtxd runs per host, so a claim of this
 * host that this process does not hold is {@link left} over from an earlier process, or could not be
 * released. A claim of another host is released if two looks, minutes apart, have found it; no host's clock
 * matters for that. Claims of an earlier version, which do not tell the host, are treated the same way.
 */
export class TrashClaims {
  readonly #o: TrashClaimsOptions;
  /** The directories that this process works on, or is about to. */
  readonly #held = new Set<string>();
  /** The claims of other hosts at the last look. */
  #seen: ReadonlySet<string> = new Set();

  constructor(options: TrashClaimsOptions) {
    this.#o = options;
  }

  /**
   * Runs a task on an entry while no other host can touch it. If the task throws, the entry is released.
   * @param task gets the directory's name below /vms/ds
   * @throws VirtxError not_found; conflict: a host is working on it
   */
  async run<T>(id: string, task: (directory: string) => Promise<T>): Promise<T> {
    if (!isUuid(id)) throw new VirtxError("invalid", msg`that is not the id of an entry`);
    await this.#tree.missing(TRASH);
    return await this.#holding({ id, directory: entryName(id) }, async (claim) => {
      if (claim === undefined) throw await this.#refusal(id);
      try {
        await this.#o.fault("claimed");
        return await task(claim);
      } catch (error) {
        await this.#release({ id, directory: claim });
        throw error;
      }
    });
  }

  /** Like {@link run}, for a task after which the entry still exists. */
  async borrow(id: string, task: (directory: string) => Promise<void>): Promise<void> {
    await this.run(id, async (directory) => {
      await task(directory);
      await this.#release({ id, directory });
    });
  }

  /**
   * This host's claims that no task works on: an earlier process was interrupted, or they could not be
   * released.
   */
  async left(): Promise<readonly Claim[]> {
    return (await this.#claims()).filter(({ isOwn, directory }) => isOwn && !this.#held.has(directory));
  }

  /**
   * Runs a task on a claim that was {@link left}, unless another host has released it in the meantime. If the
   * task throws, the claim is left again.
   * @param task gets the directory's name below /vms/ds, and returns whether the entry is gone; otherwise it
   * is released
   */
  async takeUp(left: Claim, task: (directory: string) => Promise<boolean>): Promise<void> {
    await this.#holding(left, async (claim) => {
      if (claim !== undefined && !await task(claim)) await this.#release({ ...left, directory: claim });
    });
  }

  /** Releases claims that other hosts already had at the last look. */
  async giveBack(): Promise<void> {
    const others = (await this.#claims()).filter(({ isOwn }) => !isOwn);
    for (const claim of others) if (this.#seen.has(claim.directory)) await this.#release(claim);
    this.#seen = new Set(others.map(({ directory }) => directory));
  }

  /**
   * Runs a task with a claim on a directory, by its new name. Returns undefined if there is no such
   * directory.
   */
  async #holding<T>(
    { id, directory }: Claim,
    task: (claim: string | undefined) => Promise<T>,
  ): Promise<T> {
    const claim = `${TRASH}/.${id}.${newIdOfHost(this.#o.hostUuid)}.claimed`;
    this.#held.add(claim); // before the rename, so that the claim never looks left over
    try {
      return await task(await this.#rename(directory, claim) ? claim : undefined);
    } finally {
      this.#held.delete(claim);
    }
  }

  /**
   * Whether the directory has its new name now. NFS repeats a call whose answer was lost, and then finds
   * nothing to rename.
   */
  async #rename(directory: string, claim: string): Promise<boolean> {
    try {
      await this.#files.rename(this.#tree.at(directory), this.#tree.at(claim));
      return true;
    } catch (error) {
      if (errnoCode(error) !== "ENOENT") throw error;
      return await this.#files.lstat(this.#tree.at(claim)) !== undefined;
    }
  }

  async #release({ id, directory }: Claim): Promise<void> {
    try {
      await onStorage(
        msg`Cannot rename it`,
        () => this.#files.rename(this.#tree.at(directory), this.#tree.at(entryName(id))),
      );
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot give a trash entry back yet", error, { entry: id });
    }
  }

  /** Returns the directory of an entry that could be claimed now. @throws VirtxError as {@link run} */
  async unclaimed(id: string): Promise<string> {
    if (!isUuid(id)) throw new VirtxError("invalid", msg`that is not the id of an entry`);
    if ((await this.#tree.missing(entryName(id))).length > 0) throw await this.#refusal(id);
    return entryName(id);
  }

  async #refusal(id: string): Promise<VirtxError> {
    const claim = (await this.#claims()).find((claim) => claim.id === id);
    if (claim === undefined && await this.#files.lstat(this.#tree.at(entryName(id))) !== undefined) {
      return new VirtxError("conflict", msg`a host has just changed it; try again`);
    }
    if (claim === undefined) {
      return new VirtxError("no_such_trash_entry", msg`there is no such entry`);
    }
    return new VirtxError(
      "conflict",
      claim.isOwn
        ? msg`this host is changing it; try again later`
        : msg`another host is changing it; if that was interrupted, the entry is available again when virtxd runs there, or in
          half an hour`,
    );
  }

  async #claims(): Promise<(Claim & { readonly isOwn: boolean })[]> {
    return (await this.#tree.directories(TRASH)).flatMap((name) => {
      const [, id, claim] = CLAIMED.exec(name) ?? [];
      if (id === undefined || claim === undefined || !isUuid(id)) return [];
      const isOwn = hostOfId(claim, [this.#o.hostUuid]) !== undefined;
      return [{ id, directory: `${TRASH}/${name}`, isOwn }];
    });
  }

  get #tree(): Tree {
    return this.#o.tree;
  }

  get #files(): Files {
    return this.#o.tree.files;
  }
}
