// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../std/background.ts";
import type { Clock } from "../std/clock.ts";
import { allInOrder } from "../std/concurrently.ts";
import { regularly } from "../std/regularly.ts";
import type { TimeScale } from "../std/time_scale.ts";
import { sharedCall } from "../std/shared_call.ts";
import { SingleFlight } from "../std/single_flight.ts";
import { isDefect, logFailure } from "../diagnostics/defect.ts";
import { errorDetail, VirtxError } from "../model/error.ts";
import { mention, msg } from "../model/message.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { PoolFault } from "../model/storage/pool.ts";
import type { ToldStorage } from "../model/storage/told_storage.ts";
import { errnoCode, systemReason } from "../posix/errno.ts";
import type { Files } from "../posix/files.ts";
import { isAsGuarded, type WriteGuard } from "../posix/files_port.ts";
import type { CheckDepth } from "./drivers/driver.ts";
import { FORMAT_FILE, formatFlaw } from "./storage_format.ts";
import { decodeStorageId, encodeStorageId, ID_FILE } from "./storage_id.ts";
import type { RememberedStorage, StorageMemory } from "./storage_memory.ts";

/** How often the storage is checked without a change. */
const LOOK_MS = 10_000;
/** How long clients are asked to wait before they try again. */
const RETRY_AFTER_S = 10;
/** More than an id file or a format file ever has. */
const LIMIT_BYTES = 4_096;
const ID_MODE = 0o644;
const CAUSE = "which storage";

/** What was found at the place of the storage. */
export interface FoundStorage {
  /** The content of the id file, or undefined if there is none. */
  readonly id: string | undefined;
  /** Why an existing id file is invalid. */
  readonly flaw?: string | undefined;
  /** Why the format forbids this version to write, see {@link formatFlaw}. */
  readonly formatFlaw?: string | undefined;
  readonly mounted: boolean;
  readonly imagesMounted: boolean;
  readonly readOnly: boolean;
}

/** The mounts through which the storage was found. */
interface FoundMounts {
  /** Undefined if there is no id file. */
  readonly guard: WriteGuard | undefined;
  /** The mount of the directory for images. */
  readonly imagesMountId: bigint | undefined;
}

/** The verdict: the expected storage, a new one that is to get an id, or one that must not be written to. */
export type StorageVerdict =
  | { readonly id: string }
  | { readonly isNew: true }
  /** `isOther`: it is a different storage than this host or others remember. That may be intended. */
  | PoolFault & { readonly isOther?: true };

/**
 * Decides whether the expected storage is there. An empty directory whose mount has failed must not pass for
 * it, neither if this host has used another storage before, nor if other hosts have one.
 *
 * @param root "/vms"
 * @param found undefined if there is no such directory, or no directory for images in it
 * @param remembered the storage that this host used last
 * @param told the storages of the other hosts
 * @param mountPoints where this host is set up to mount something
 */
export function judgeStorage(
  root: string,
  found: FoundStorage | undefined,
  remembered: RememberedStorage | undefined,
  told: readonly ToldStorage[],
  mountPoints: readonly string[] = [],
): StorageVerdict {
  if (found === undefined) {
    const isNew = remembered === undefined && mountPoints.length === 0;
    const hint = isNew ? ` On new storage, and on a host on its own: mkdir -p ${root}/ds` : "";
    const reason = `${root} has no directory ds: is the shared storage mounted?${hint}`;
    return { health: "not_mounted", reason };
  }
  const unmounted = mountPoints.find((path) =>
    path === root && !found.mounted || path === `${root}/ds` && !found.imagesMounted
  );
  if (unmounted !== undefined) {
    const reason = `${unmounted} is not mounted yet, although /etc/fstab or a unit of systemd has it`;
    return { health: "not_mounted", reason };
  }
  if (found.flaw !== undefined) return { health: "unusable", reason: `${root}/${ID_FILE} ${found.flaw}` };
  if (remembered !== undefined && found.id !== remembered.id) {
    const what = found.id === undefined ? "" : `, but ${found.id}`;
    return {
      health: found.id === undefined ? "not_mounted" : "other_storage",
      reason: `${root} is not the storage ${remembered.id} that this host used${what}: is it mounted?`,
      isOther: true,
    };
  }
  if (remembered?.mounted && !found.mounted) {
    return {
      health: "not_mounted",
      reason: `the storage ${remembered.id} is not mounted at ${root} any more: mount it`,
      isOther: true,
    };
  }
  if (remembered?.imagesMounted && !found.imagesMounted) {
    return {
      health: "not_mounted",
      reason: `nothing is mounted at ${root}/ds any more: mount it`,
      isOther: true,
    };
  }
  if (found.formatFlaw !== undefined) {
    return { health: "unusable", reason: `${root}/${FORMAT_FILE} ${found.formatFlaw}` };
  }
  if (found.readOnly) return { health: "read_only", reason: `the storage at ${root} is mounted read-only` };
  if (found.id !== undefined) return { id: found.id };
  const [other] = told;
  if (other === undefined) return { isNew: true };
  return {
    health: "not_mounted",
    reason: `${root} is not the cluster's storage, which is ${other.id} on ${other.host}: is it mounted?`,
    isOther: true,
  };
}

/** Tells which storage the host has, and whether it is there. */
export interface Mounted {
  /** Undefined if it is not known yet. */
  readonly id: string | undefined;
  /**
   * Checks now. Returns why nothing may be changed on the storage (VirtxError `unavailable`), or undefined if
   * it may.
   */
  check(depth?: CheckDepth): Promise<VirtxError | undefined>;
}

/** For a plain directory, which is always there. */
export const ALWAYS_MOUNTED: Mounted = { id: undefined, check: () => Promise.resolve(undefined) };

export interface StorageMountOptions {
  /** Where the storage is: "/vms". */
  readonly root: string;
  /** The name of this host. */
  readonly host: string;
  readonly files: Pick<Files, "lstat" | "read" | "mountedFile" | "fileSystem" | "writeOnce">;
  /** Limits writing to the time while the guard is true, or forbids it; see RemoteFiles. */
  readonly restrictWrites: (to: WriteGuard | VirtxError) => void;
  /** Called with why the storage is not at its place, and with undefined when it is; see RemoteFiles. */
  readonly setAbsence?: (reason: VirtxError | undefined) => void;
  /** Reads where this host is set up to mount the storage. Default: nowhere. */
  readonly mountPoints?: () => Promise<readonly string[]>;
  /** If set, the storage is only watched: every check ends with this refusal, and nothing is written. */
  readonly standingRefusal?: VirtxError | undefined;
  readonly memory: StorageMemory;
  /** Why this host must not use the storage although it is mounted. Undefined if it may. */
  readonly objection: () => Promise<string | undefined>;
  /** The storages of the other hosts, whether these are alive or not. Empty without a cluster. */
  readonly told: () => Promise<readonly ToldStorage[]>;
  /**
   * Announces the storage that this host remembers to the others. Undefined for none, so that a new one can
   * be accepted.
   */
  readonly tell: (id: string | undefined) => void;
  readonly clock: Clock;
  readonly timeScale?: TimeScale;
  readonly health: Health;
  readonly log: Logger;
}

/**
 * The shared storage as a file system that may be unmounted, or replaced by another one. Its id is in a file
 * on the storage itself, and this host remembers it. A later version may have set a format that this one must
 * not write ({@link FORMAT_FILE}). The storage is checked before each change and every ten seconds, and
 * nothing is written while it is missing. When it is back, everything continues by itself.
 *
 * No file on it is kept open: even a descriptor without any access rights would prevent umount(8). The mount
 * and the content of the id file tell whether the path still leads to the same storage.
 */
export class StorageMount implements Mounted, Disposable {
  readonly #o: StorageMountOptions;
  readonly #listeners = new Set<() => void>();
  readonly #checking: Disposable;
  #id: string | undefined;
  #refusal: VirtxError | undefined;
  #fault: PoolFault | undefined;
  readonly #looks = new SingleFlight(() => this.#look());
  readonly #glance = sharedCall(() => this.#isAsAccepted());
  /** The content of the file, unless it could not be written. */
  #remembered: RememberedStorage | undefined;
  #isKept = true;
  /** Empty once a storage is accepted: the memory then says how it is mounted, whatever fstab has. */
  #mountPoints: readonly string[] = [];
  /** Undefined unless the last look has accepted the storage. */
  #accepted: FoundMounts | undefined;

  constructor(options: StorageMountOptions) {
    this.#o = options;
    this.#checking = regularly(
      options.timeScale?.period(LOOK_MS) ?? LOOK_MS,
      () => inBackground(this.check()),
    );
  }

  [Symbol.dispose](): void {
    this.#checking[Symbol.dispose]();
  }

  get id(): string | undefined {
    return this.#id;
  }

  /** Why nothing may be changed on the storage, according to the last check, or undefined if it may. */
  get refusal(): VirtxError | undefined {
    return this.#refusal;
  }

  /** The same for people, with what kind of fault it is. */
  get fault(): PoolFault | undefined {
    return this.#fault;
  }

  async check({ atGlance = false }: CheckDepth = {}): Promise<VirtxError | undefined> {
    if (atGlance && await this.#glance()) return undefined;
    const { running } = this.#looks;
    if (running !== undefined) {
      // That look may have begun before a mount or an unmount. It only counts if the storage hangs.
      const error = await running;
      if (error !== undefined && error !== this.#refusal) return error;
    }
    return await this.#looks.run();
  }

  /** Calls the listener each time the storage is back, until disposed. */
  onReturn(listener: () => void): Disposable {
    this.#listeners.add(listener);
    return { [Symbol.dispose]: () => this.#listeners.delete(listener) };
  }

  async #isAsAccepted(): Promise<boolean> {
    const { root, files } = this.#o;
    const accepted = this.#accepted;
    if (accepted?.guard === undefined) return false;
    try {
      return isAsGuarded(await files.mountedFile(this.#idFile), accepted.guard) &&
        (await files.mountedFile(`${root}/ds/.`))?.mountId === accepted.imagesMountId &&
        this.#refusal === undefined;
    } catch (error) {
      if (isDefect(error)) throw error;
      return false; // a close look tells what is wrong
    }
  }

  async #look(): Promise<VirtxError | undefined> {
    const { root, files, clock, memory } = this.#o;
    try {
      // An administrator may have removed the file, so that another storage is accepted.
      if (this.#isKept && (this.#id === undefined || this.#refusal)) this.#expect(await memory.read());
      this.#mountPoints = this.#id === undefined && await this.#o.mountPoints?.() || [];
      let found = await this.#find();
      let verdict = await this.#judge(found);
      const isAbsent = "reason" in verdict && ["not_mounted", "other_storage"].includes(verdict.health);
      if (!isAbsent) this.#o.setAbsence?.(undefined);
      if (this.#o.standingRefusal && !("reason" in verdict)) return this.#watchOnly(this.#o.standingRefusal);
      if ("isNew" in verdict) {
        await files.writeOnce(this.#idFile, encodeStorageId({ id: crypto.randomUUID() }, clock()), ID_MODE);
        found = await this.#find(); // another host may have been faster
        verdict = await this.#judge(found);
      }
      if (found && "id" in verdict) {
        const objection = await this.#o.objection();
        if (objection !== undefined) return this.#refuse({ health: "unusable", reason: objection });
        return await this.#accept({ ...found, id: verdict.id });
      }
      if (!("reason" in verdict)) {
        return this.#refuse({ health: "unusable", reason: `${this.#idFile} does not stay` });
      }
      const hint = `if it was replaced on purpose, remove ${memory.path} on each host that had the other one`;
      const { health, reason, isOther } = verdict;
      const refusal = this.#refuse({ health, reason: isOther ? `${reason} (${hint})` : reason });
      if (isAbsent) this.#o.setAbsence?.(refusal);
      return refusal;
    } catch (error) {
      if (isDefect(error)) throw error;
      // A storage that hangs is reported elsewhere. It does not tell which storage it is.
      if (error instanceof VirtxError && errnoCode(error) === undefined && this.#id !== undefined) {
        return error;
      }
      const reason = `the storage at ${root} cannot be used: ${systemReason(error)}`;
      return this.#refuse({ health: "unusable", reason });
    }
  }

  async #judge(found: FoundStorage | undefined): Promise<StorageVerdict> {
    const verdict = judgeStorage(this.#o.root, found, this.#remembered, [], this.#mountPoints);
    if (!("isNew" in verdict)) return verdict;
    return judgeStorage(this.#o.root, found, this.#remembered, await this.#o.told());
  }

  async #find(): Promise<(FoundStorage & FoundMounts) | undefined> {
    const { root, host, files } = this.#o;
    // If a directory cannot be read, lstat reports the reason. The "." makes the root follow a symbolic link.
    const directories = await allInOrder([files.lstat(`${root}/.`), files.lstat(`${root}/ds/.`)]);
    if (directories.includes(undefined)) return undefined;
    const [at, images, file, content, format, system] = await Promise.all([
      files.mountedFile(`${root}/.`),
      files.mountedFile(`${root}/ds/.`),
      files.mountedFile(this.#idFile),
      files.read(this.#idFile, LIMIT_BYTES),
      files.read(`${root}/${FORMAT_FILE}`, LIMIT_BYTES),
      files.fileSystem(root),
    ]);
    const decoded = content && decodeStorageId(content);
    return {
      id: decoded && "id" in decoded ? decoded.id : undefined,
      flaw: decoded && "flaw" in decoded ? decoded.flaw : undefined,
      formatFlaw: formatFlaw(format, host),
      mounted: at?.isMountRoot ?? false,
      imagesMounted: images?.isMountRoot ?? false,
      readOnly: system?.readOnly ?? false,
      guard: file &&
        { path: this.#idFile, mountId: file.mountId, device: file.device, modified: file.modified },
      imagesMountId: images?.mountId,
    };
  }

  async #accept(
    { id, mounted, imagesMounted, guard, imagesMountId }: RememberedStorage & FoundMounts,
  ): Promise<undefined> {
    const { root, health, log, restrictWrites } = this.#o;
    await this.#remember({ id, mounted, imagesMounted });
    if (guard) restrictWrites(guard);
    this.#accepted = { guard, imagesMountId };
    const isNews = this.#id !== id;
    this.#id = id;
    if (isNews) log.info("this is the storage", { storage: root, id, mounted });
    this.#refusal = undefined;
    this.#fault = undefined;
    if (!health.clear(CAUSE)) return;
    log.warn("the storage can be changed again", { storage: root, id });
    for (const listener of this.#listeners) listener();
  }

  #watchOnly(refusal: VirtxError): VirtxError {
    this.#refusal = refusal;
    this.#fault = undefined;
    this.#o.restrictWrites(refusal);
    this.#o.health.clear(CAUSE);
    return refusal;
  }

  #refuse(fault: PoolFault): VirtxError {
    const { reason } = fault;
    const { root, health, log, restrictWrites } = this.#o;
    const refusal = new VirtxError("storage_unavailable", reason, { retryAfterS: RETRY_AFTER_S });
    this.#accepted = undefined;
    this.#refusal = refusal;
    this.#fault = fault;
    restrictWrites(refusal);
    if (
      health.report(CAUSE, {
        code: "storage_unavailable",
        subject: "pool:/vms",
        cause: "storage",
        reason: msg`${reason}; running VMs continue`,
        blocking: true,
      })
    ) {
      log.error("the storage cannot be used, changing nothing on it", { storage: root, reason });
    }
    return refusal;
  }

  #expect(storage: RememberedStorage | undefined): void {
    const isNews = storage?.id !== this.#remembered?.id;
    this.#remembered = storage;
    if (isNews) this.#o.tell(storage?.id);
  }

  async #remember(storage: RememberedStorage): Promise<void> {
    const { memory, health, log } = this.#o;
    const known = this.#remembered;
    this.#expect(storage);
    const isKnown = known?.id === storage.id && known.mounted === storage.mounted &&
      known.imagesMounted === storage.imagesMounted;
    // written at each start, because the hardware may have changed
    if (isKnown && this.#isKept && this.#id !== undefined) return;
    try {
      await memory.write(storage);
      this.#isKept = true;
      health.clear(memory.path);
    } catch (error) {
      this.#isKept = false;
      const reason = msg`which storage this host uses cannot be kept in ${mention.path(memory.path)}: ${
        errorDetail(error)
      }`;
      if (health.report(memory.path, { code: "state_unwritable", reason })) {
        logFailure(log, "warn", "cannot remember the storage", error);
      }
    }
  }

  get #idFile(): string {
    return `${this.#o.root}/${ID_FILE}`;
  }
}
