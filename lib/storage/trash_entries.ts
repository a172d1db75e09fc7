// SPDX-License-Identifier: GPL-2.0-or-later
import { inNetworkPool, mayBeQcow2 } from "../model/storage/disk_ref.ts";
import type { Mode } from "../model/dry_run.ts";
import { errorDetail, VirtxError } from "../model/error.ts";
import { mention, type Message, msg } from "../model/message.ts";
import { AtomicDirectory } from "../posix/atomic_directory.ts";
import { errnoCode, systemReason } from "../posix/errno.ts";
import type { Files } from "../posix/files.ts";
import type { Tree } from "../posix/tree.ts";
import { mapConcurrently } from "../std/concurrently.ts";
import { type FileMark, isSameOrCopy } from "./drivers/file_mark.ts";
import type { NativeTrash } from "./drivers/native.ts";
import { deletableAt, ImageFiles } from "./image_files.ts";
import { pathOf, splitName } from "./location.ts";
import type { Pools } from "./pools.ts";
import { statePartAt } from "./state_files.ts";
import { entryName, entryOf, TRASH } from "./trash_claims.ts";
import {
  parseTrashInfo,
  renderTrashInfo,
  TRASH_INFO_LIMIT_BYTES,
  type TrashedFile,
  type TrashInfo,
} from "./trash_info.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../model/paths.ts";
import { networkAddress } from "../model/network_pool.ts";

const INFO = "info.json";
/** Only virtxd needs access. */
const DIRECTORY_MODE = 0o700;
const INFO_MODE = 0o600;
/** How often to read the trash again if entries are renamed at the same time. */
const LOOKS = 3;
/** How many entries are read at a time. */
const READS = 8;
/** The unit of st_blocks (stat(2)). */
const BLOCK_BYTES = 512;

/**
 * The state of a file in the trash: the deleted one, none, a different one that virtxd did not mean to
 * delete, or unknown, because this host lacks its pool.
 */
export type TrashedState = "kept" | "missing" | "foreign" | "unseen";

/** An entry of the trash, as far as it is known. */
export interface TrashEntry {
  /** The id of the change. */
  readonly id: string;
  /** Undefined if it cannot be read; `damage` has the reason. */
  readonly info: TrashInfo | undefined;
  /** Why it is damaged, or an empty text. */
  readonly damage: string;
  /** Whether a host is restoring or emptying it, or was interrupted while doing so. */
  readonly busy: boolean;
  readonly files: readonly { readonly path: string; readonly state: TrashedState }[];
  /** Its files that may be qcow2 images: the real paths by the original ones. */
  readonly images?: ReadonlyMap<string, string>;
  /** Its files with UEFI variables or TPM state: the real paths by the original ones. */
  readonly stateFiles?: ReadonlyMap<string, string>;
  /** The space that its files take on the storage. */
  readonly bytes: number;
  /** What emptying it frees in each pool, by its path. UEFI variables and TPM state do not count. */
  readonly mibByPool?: ReadonlyMap<string, number>;
  /** The same for its unseen files, as recorded. */
  readonly unseenBytes?: number;
}

/** Whose files an entry has. That never changes. */
export type TrashOwner = Pick<TrashInfo, "vm" | "name">;

/** Volumes of network pools are listed in entries like files, but stay in the trash of their pools. */
export interface TrashedVolumes {
  mark(path: string): Promise<FileMark | undefined>;
  trash(path: string): Promise<NativeTrash>;
}

/** A file in the trash with its present and its original path, both absolute. */
export interface Located extends TrashedFile {
  readonly trashed: string;
  readonly original: string;
  readonly isForeign: boolean;
  /** Set for a volume, which has neither of these paths. */
  readonly bin?: NativeTrash;
  readonly bytes: number;
}

/** Reads and writes the entries of the trash. */
export class TrashEntries {
  readonly #tree: Tree;
  readonly #pools: Pick<Pools, "requireRight" | "isLocal">;
  readonly #host: string;
  readonly #images: ImageFiles;
  /** By the ID of the entry. */
  readonly #owners = new Map<string, TrashOwner>();

  /** @param tree /vms/ds */
  constructor(
    tree: Tree,
    pools: Pick<Pools, "requireRight" | "isLocal">,
    hostUuid: string,
    private readonly volumes?: TrashedVolumes,
  ) {
    this.#host = hostUuid;
    this.#tree = tree;
    this.#pools = pools;
    this.#images = new ImageFiles(tree);
  }

  /**
   * All entries, the oldest first. Those of unknown age come before the others.
   * @param wanted leaves out the entries of other owners, each of which is then only read once
   */
  async all(wanted: (owner: TrashOwner) => boolean = () => true): Promise<TrashEntry[]> {
    const mayBeWanted = ({ id }: { readonly id: string }): boolean => {
      const owner = this.#owners.get(id);
      return owner === undefined || wanted(owner);
    };
    for (let look = 1;; look++) {
      const names = (await this.#tree.directories(TRASH)).sort();
      const listed = names.flatMap((name) => {
        const id = entryOf(name);
        return id === undefined ? [] : { id, name };
      });
      const ids = new Set(listed.map(({ id }) => id));
      for (const id of this.#owners.keys()) if (!ids.has(id)) this.#owners.delete(id);
      const found = await mapConcurrently(
        READS,
        listed.filter(mayBeWanted),
        ({ id, name }) => this.#entry(id, `${TRASH}/${name}`),
      );
      const entries = found.filter((entry) => entry !== undefined);
      const isWhole = entries.length === found.length;
      // An entry that has vanished may have been claimed or released, which changes its name.
      if (!isWhole && look < LOOKS) continue;
      return entries.filter(({ info }) => info === undefined || wanted(info))
        .sort((a, b) => (a.info?.deletedAt ?? 0) - (b.info?.deletedAt ?? 0));
    }
  }

  /** The trash of a volume's pool. Undefined for a file. */
  async binOf(path: string): Promise<NativeTrash | undefined> {
    return inNetworkPool(path) ? await this.volumes?.trash(path) : undefined;
  }

  /** Identifies the file or volume at a path, if there is one. */
  async mark(path: string): Promise<FileMark | undefined> {
    return await (inNetworkPool(path) && this.volumes || this.#images).mark(path);
  }

  /** The files of an entry that are in the trash. */
  async there(id: string, directory: string, info: TrashInfo): Promise<Located[]> {
    const located: Located[] = [];
    for (const file of info.files) {
      const bin = await this.binOf(file.path);
      if (bin) {
        if (await bin.find(file)) {
          located.push({ ...file, bin, trashed: "", original: "", isForeign: false, bytes: 0 });
        }
        continue;
      }
      const name = trashedName(id, directory, file);
      await this.#tree.missing(splitName(name).directory);
      const trashed = this.#tree.at(name);
      const facts = await this.#files.lstat(trashed);
      if (facts === undefined) continue;
      const isForeign = !facts.isFile || !isSameOrCopy(await this.#images.markAt(trashed), file.mark);
      const original = this.#tree.at(deletableAt(file.path).name);
      located.push({ ...file, trashed, original, isForeign, bytes: facts.blocks * BLOCK_BYTES });
    }
    return located;
  }

  /** The files of an entry whose info.json cannot be read. */
  async numbered(directory: string): Promise<Pick<Located, "trashed" | "path" | "isForeign">[]> {
    const names = await this.#files.names(this.#tree.at(directory));
    return names.map((name) => ({
      trashed: this.#tree.at(`${directory}/${name}`),
      path: name,
      isForeign: false,
    }));
  }

  /**
   * The info of an entry, and its files that are in the trash.
   * @throws VirtxError conflict: it is incomplete or cannot be read
   */
  async whole(
    id: string,
    directory: string,
  ): Promise<{ readonly info: TrashInfo; readonly files: readonly Located[] }> {
    const info = await this.#requireInfo(directory);
    const files = await this.there(id, directory, info);
    await this.requirePools(id, info, files);
    return { info, files };
  }

  /**
   * Makes sure that all file systems of an entry are mounted. Otherwise its files only seem to be missing.
   * @throws VirtxError conflict; storage: another one is mounted in the place of one
   */
  async requirePools(id: string, info: TrashInfo, there: readonly TrashedFile[]): Promise<void> {
    for (const file of info.files) {
      if (file.pool === "" || there.some(({ n }) => n === file.n)) continue;
      const why = await this.#whyUnseen(id, info, file);
      if (why) throw new VirtxError("conflict", why);
      await this.#pools.requireRight(file.path);
    }
  }

  /** Why this host cannot tell whether a file that it has not found is in the trash. */
  async #whyUnseen(
    id: string,
    { host }: TrashInfo,
    { path, pool }: TrashedFile,
  ): Promise<Message | undefined> {
    if (pool === "") return undefined;
    const [own, root] = await Promise.all([pool, ""].map((at) => this.#images.mountAt(at)));
    if (own === undefined || own === root) {
      return msg`no file system is mounted at "${pathOf(pool)}" on this host`;
    }
    if (host === this.#host || !this.#pools.isLocal(path)) return undefined;
    if ((await this.#tree.missing(`${pool}/${entryName(id)}`)).length === 0) return undefined;
    return msg`"${mention.path(path)}" is in a local pool of host ${host}; ask that host`;
  }

  /** The space that a file takes before it moves to the trash. */
  async usedBytes(path: string): Promise<number | undefined> {
    const facts = await this.#files.lstat(this.#tree.at(deletableAt(path).name));
    return facts && facts.blocks * BLOCK_BYTES;
  }

  /**
   * Reads info.json, or returns undefined if there is none.
   * @throws VirtxError invalid: it cannot be parsed
   */
  async info(directory: string): Promise<TrashInfo | undefined> {
    const content = await this.#entryFiles(directory).read(INFO, TRASH_INFO_LIMIT_BYTES);
    if (content === undefined) return undefined;
    const info = parseTrashInfo(content);
    for (const { path, pool } of info.files) {
      if (inNetworkPool(path) && pool === "") continue;
      try {
        const { directory } = deletableAt(path);
        if (pool === "" || directory === pool || directory.startsWith(`${pool}/`)) continue;
      } catch (error) {
        throw VirtxError.wrap(error, msg`its info.json is not as virtxd writes it: "${mention.path(path)}"`);
      }
      throw new VirtxError(
        "invalid",
        msg`its info.json is not as virtxd writes it: "${mention.path(path)}" is not in ${pool}`,
      );
    }
    return info;
  }

  /** The time by the storage's own clock in UTC milliseconds, since the hosts' clocks may differ. */
  async now(): Promise<number> {
    await this.#tree.make(TRASH, DIRECTORY_MODE);
    return await this.#timeIn(TRASH);
  }

  async #timeIn(directory: string): Promise<number> {
    const probe = this.#tree.at(`${directory && `${directory}/`}.now.${crypto.randomUUID()}.tmp`);
    try {
      await this.#files.write(probe, new Uint8Array(1), INFO_MODE);
      const identity = await this.#files.identity(probe);
      if (identity === undefined) throw new VirtxError("storage", msg`the storage does not report the time`);
      return Number(identity.modified / 1_000_000n);
    } finally {
      await this.#files.unlink(probe);
    }
  }

  /** Whether a file in the trash also has its original name. */
  async isBack({ path, mark, trashed, original, bin }: Located): Promise<boolean> {
    if (bin) return await bin.find({ path, mark }) === "named";
    if ((await this.#tree.missing(deletableAt(path).directory)).length > 0) return false;
    return await this.#files.lstat(original) !== undefined && await this.#images.isOne(trashed, original);
  }

  /** Checks that a pool's part of an entry can be created. A dry run leaves nothing behind. */
  async requireWritable(pool: string, { isDryRun }: Mode): Promise<void> {
    const trash = pool === "" ? TRASH : `${pool}/${TRASH}`;
    if (await this.#images.poolOf(trash) !== pool) {
      throw new VirtxError("conflict", msg`"${pathOf(trash)}" is on another mount`);
    }
    if (!isDryRun) await this.#tree.make(trash, DIRECTORY_MODE);
    const [missing] = await this.#tree.missing(trash);
    const nearest = missing === undefined ? trash : splitName(missing).directory;
    if (pool === "") return void await this.#timeIn(nearest);
    const probe = `${nearest}/.${crypto.randomUUID()}`;
    await this.#tree.make(probe, DIRECTORY_MODE);
    await this.#files.rmdirIfEmpty(this.#tree.at(probe));
  }

  /** Creates an entry durably, with directories for its files. */
  async begin(id: string, info: Omit<TrashInfo, "format">): Promise<TrashInfo> {
    const content = renderTrashInfo(info);
    for (const { pool } of info.files) {
      if (pool !== "") await this.#tree.make(`${pool}/${entryName(id)}`, DIRECTORY_MODE);
    }
    await this.#entryFiles(entryName(id)).write(INFO, () => content, INFO_MODE); // last: it says that all is ready
    return parseTrashInfo(content);
  }

  /** Replaces the info of a claimed entry. */
  async rewrite(directory: string, info: TrashInfo): Promise<void> {
    await this.#entryFiles(directory).write(INFO, () => renderTrashInfo(info), INFO_MODE);
  }

  /** Removes the rest of an entry whose files are gone. */
  async forget(id: string, directory: string, info: TrashInfo | undefined): Promise<void> {
    const own = this.#entryFiles(directory);
    await own.remove(INFO);
    await own.sweep();
    await this.#files.rmdirIfEmpty(this.#tree.at(directory));
    for (const { pool } of info?.files ?? []) {
      if (pool !== "") await this.#files.rmdirIfEmpty(this.#tree.at(`${pool}/${entryName(id)}`));
    }
  }

  /** Undefined if it has vanished in the meantime. */
  async #entry(id: string, directory: string): Promise<TrashEntry | undefined> {
    const busy = directory !== entryName(id);
    try {
      const info = await this.info(directory);
      if (info === undefined) {
        if (await this.#files.lstat(this.#tree.at(directory)) === undefined) return undefined;
        return { id, info, damage: "it has no info.json", busy, files: [], bytes: 0 };
      }
      this.#owners.set(id, { vm: info.vm, name: info.name });
      const located = await this.there(id, directory, info);
      const stateOf = async (file: TrashedFile): Promise<TrashedState> => {
        const found = located.find(({ n }) => n === file.n);
        if (found) return found.isForeign ? "foreign" : "kept";
        return await this.#whyUnseen(id, info, file) ? "unseen" : "missing";
      };
      const files = await Array.fromAsync(
        info.files,
        async (file) => ({ path: file.path, state: await stateOf(file) }),
      );
      const unseen = info.files.filter((_, at) => files[at]?.state === "unseen");
      const images = located.filter(({ path, isForeign }) => mayBeQcow2(path) && !isForeign);
      const bytes = located.reduce((sum, { bytes }) => sum + bytes, 0);
      const states = located.filter(({ path, isForeign }) => statePartAt(path) && !isForeign);
      return {
        id,
        info,
        damage: "",
        busy,
        files,
        images: new Map(images.map(({ path, trashed }) => [path, trashed])),
        stateFiles: new Map(states.map(({ path, trashed }) => [path, trashed])),
        bytes,
        mibByPool: mibByPool(located),
        unseenBytes: unseen.reduce((sum, { usedBytes, sizeBytes }) => sum + (usedBytes ?? sizeBytes), 0),
      };
    } catch (error) {
      if (!(error instanceof VirtxError) && errnoCode(error) === undefined) throw error;
      return { id, info: undefined, damage: systemReason(error), busy, files: [], bytes: 0 };
    }
  }

  async #requireInfo(directory: string): Promise<TrashInfo> {
    const info = await this.info(directory).catch((error) => {
      throw new VirtxError("conflict", errorDetail(error), { cause: error });
    });
    if (info === undefined) {
      throw new VirtxError("conflict", msg`it has no info.json, which says whose files these are`);
    }
    return info;
  }

  #entryFiles(directory: string): AtomicDirectory {
    return new AtomicDirectory({ tree: this.#tree, directory, mode: DIRECTORY_MODE });
  }

  get #files(): Files {
    return this.#tree.files;
  }
}

/** What emptying these files would free. Those that nobody deleted would stay. */
function mibByPool(files: readonly Located[]): ReadonlyMap<string, number> {
  const sums = new Map<string, number>();
  for (const { path, pool, bytes, bin, isForeign, usedBytes } of files) {
    if (isForeign || statePartAt(path) !== undefined) continue;
    const where = bin ? networkAddress(path).poolPath : pool === "" ? SHARED_ROOT : `${IMAGES_ROOT}/${pool}`;
    sums.set(where, (sums.get(where) ?? 0) + (bin ? usedBytes ?? 0 : bytes));
  }
  return new Map(sums.entries().map(([pool, bytes]) => [pool, Math.round(bytes / 2 ** 20)]));
}

/**
 * The name of a file in the trash, below /vms/ds. Only the entry in the main part of the trash is claimed;
 * that covers all of its files.
 */
export function trashedName(id: string, directory: string, { pool, n }: TrashedFile): string {
  return pool === "" ? `${directory}/${n}` : `${pool}/${entryName(id)}/${n}`;
}
