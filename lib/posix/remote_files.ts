// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { type MessageLike, safe } from "../model/message.ts";
import { isBelow } from "../model/paths.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { errnoCode } from "./errno.ts";
import {
  CALL_KINDS,
  type CallKind,
  type FileCall,
  type Files,
  type JustWritten,
  type Responsive,
} from "./files.ts";
import {
  type FileReply,
  type FileRequest,
  type FilesPort,
  LISTENING,
  toError,
  type WriteGuard,
} from "./files_port.ts";
import { Lane, OWN, type PendingCall } from "./lane.ts";
import type { Mount } from "./mounts.ts";
import { regularly } from "../std/regularly.ts";

/**
 * How many calls of each kind are open at a time on one file system. Together they are fewer than the 32
 * threads of its Worker. Programs take no thread, and their caller limits them.
 */
const PLACES: Readonly<Record<CallKind, number>> = { read: 12, write: 12, bulk: 6, program: Infinity };
/** How many calls of a kind may wait for one file system. */
const MAX_WAITING = 4_000;

/** How often the time of open calls is counted. While none is open, every second tick is left out. */
const TICK_MS = 500;
/** A longer tick means that the whole process was delayed, so the excess does not count. */
const MAX_TICK_MS = 2 * TICK_MS;
/** How often the storage is probed, so that a hang is noticed even without other calls. */
const PROBE_MS = 2_000;
/**
 * Without any answer for this long, the storage counts as hung. Together with the probe, a hang is noticed
 * after at most 10 s.
 */
const HUNG_MS = 7_000;
/** A single call that takes this long is reported, even if others are answered. */
const SLOW_MS = 60_000;
/** Healthy storage can take minutes to free a larger file, so that is a bulk write. */
const QUICK_UNLINK_BYTES = 16 << 20;
/** How long callers are told to wait before they retry. */
const RETRY_AFTER_S = 10;

export interface RemoteFilesOptions {
  /** The root of the storage: "/vms". */
  readonly root: string;
  /**
   * Starts the Worker, which must run {@link serveFiles}. With `mounts`, it needs threads for each file
   * system, as a ThriftyWorker has.
   */
  readonly worker: () => FilesPort;
  /** The file systems that are mounted inside the storage. Must be quick. Default: none. */
  readonly mounts?: (() => readonly Pick<Mount, "id" | "path">[]) | undefined;
  readonly health: Health;
  readonly log: Logger;
  /** Replaces {@link HUNG_MS}, for tests. */
  readonly hungMs?: number | undefined;
}

/** Each call of {@link CALL_KINDS} is forwarded as it is, unless the class has a method for it. */
export interface RemoteFiles extends Files {}

/**
 * The files of one storage, accessed in a separate Worker. An isolate has 32 threads for everything that
 * blocks, and closing a file even blocks its main thread. So if this storage hangs, neither libvirt nor HTTP
 * nor another storage is affected.
 *
 * A storage that has not answered for some seconds counts as hung. /readyz reports it, new and waiting calls
 * are refused, and open reads are given up. **A write is never given up**, because it may take effect at any
 * time. Its caller only continues when the write has returned, so that nothing that happens later can
 * conflict with it, including the recovery of the journal. Callers that do not want to wait that long use
 * {@link whileAnswering}.
 *
 * If a file system that is mounted inside the storage hangs, the same happens to the calls to that one alone.
 *
 * All methods throw the errors of {@link Files}, and VirtxError `unavailable` if the storage hangs or is
 * overloaded.
 */
export class RemoteFiles implements Responsive, Disposable {
  readonly #o: RemoteFilesOptions;
  readonly #hungMs: number;
  readonly #lanes: Readonly<Record<CallKind, Lane>> = {
    read: new Lane("read", PLACES.read),
    write: new Lane("write", PLACES.write),
    bulk: new Lane("bulk", PLACES.bulk),
    program: new Lane("program", PLACES.program),
  };
  /** Ends the waits of {@link whileAnswering} once the storage hangs. */
  readonly #impatient = new Set<(reason: string) => void>();
  readonly #listeners = new Set<() => void>();
  readonly #ticking: Disposable;
  #worker: FilesPort | undefined;
  /** Requests that are sent once the Worker listens. Undefined if it already does. */
  #early: FileRequest[] | undefined;
  #lastId = 0;
  /** What is mounted inside the storage, the innermost first. */
  #inner: readonly Pick<Mount, "id" | "path">[] = [];
  /** The ids of those of them that hang, and of those that leave a write unfinished. */
  #silent: ReadonlySet<string> = new Set();
  #stuck: ReadonlySet<string> = new Set();
  #lastTick = performance.now();
  #waitingSince = 0;
  /** The tick between two regular ones. */
  #halfway: ReturnType<typeof setTimeout> | undefined;
  /** When the next probe is due (performance.now). */
  #probeAt = 0;
  /** How long it has been known to hang, in ms, or undefined if it does not. */
  #hungFor: number | undefined;
  /** The condition for writes, or why they are refused. Undefined until {@link restrictWrites} is called. */
  #writes: WriteGuard | VirtxError | undefined;
  /** The last condition for writes. It is kept while they are refused. */
  #known: WriteGuard | undefined;
  /** See {@link setAbsence}. */
  #absence: VirtxError | undefined;

  constructor(options: RemoteFilesOptions) {
    this.#o = options;
    this.#hungMs = options.hungMs ?? HUNG_MS;
    this.#worker = this.#start();
    this.#learnMounts();
    this.#ticking = regularly(2 * TICK_MS, () => {
      if (this.#isWaiting) this.#halfway = setTimeout(() => this.#tick(), TICK_MS);
      this.#tick();
    });
  }

  /** Ends the Worker. Open calls never settle. */
  [Symbol.dispose](): void {
    this.#ticking[Symbol.dispose]();
    clearTimeout(this.#halfway);
    this.#worker?.terminate();
  }

  refusal(): VirtxError | undefined {
    const reason = this.#silence();
    return reason === undefined
      ? undefined
      : new VirtxError("storage_unavailable", safe(reason), { retryAfterS: RETRY_AFTER_S });
  }

  async whileAnswering<T>(task: Promise<T>, describe: (reason: string) => MessageLike = safe): Promise<T> {
    const hung = Promise.withResolvers<never>();
    const giveUp = (reason: string) => hung.reject(new VirtxError("timeout", describe(reason)));
    this.#impatient.add(giveUp);
    try {
      return await Promise.race([task, hung.promise]);
    } finally {
      this.#impatient.delete(giveUp);
    }
  }

  /** Calls the listener each time the storage, or a file system inside it, answers again, until disposed. */
  onReturn(listener: () => void): Disposable {
    this.#listeners.add(listener);
    return { [Symbol.dispose]: () => this.#listeners.delete(listener) };
  }

  /**
   * From now on, writes need this condition to hold, or are refused with this error. It does not apply to
   * calls that are already open, nor to {@link writeOnce}, which creates the file that identifies the
   * storage. From then on, {@link lstatDown} only reports a directory as missing if the storage itself is
   * there.
   */
  restrictWrites(to: WriteGuard | VirtxError): void {
    this.#writes = to;
    if (!(to instanceof VirtxError)) this.#known = to;
  }

  /**
   * Says why the storage is not at its place, or that it is. Until there is a first condition for writes,
   * {@link lstatDown} fails with that, so that nobody takes an empty mount point for a storage without
   * records.
   */
  setAbsence(reason: VirtxError | undefined): void {
    this.#absence = reason;
  }

  static {
    for (const call of Object.keys(CALL_KINDS) as FileCall[]) {
      (this.prototype as Record<FileCall, unknown>)[call] ??= function (
        this: RemoteFiles,
        ...args: Parameters<Files[FileCall]>
      ): Promise<unknown> {
        return this.#call(call, ...args);
      };
    }
  }

  async stamps(paths: readonly string[]): Promise<string[]> {
    const stamps: string[] = [];
    // A long request would look like storage that hangs.
    for (let at = 0; at < paths.length; at += 100) {
      stamps.push(...await this.#call("stamps", paths.slice(at, at + 100)));
    }
    return stamps;
  }

  unlink(path: string, limitBytes?: number | JustWritten): Promise<boolean> {
    return this.#call("unlink", path, limitBytes ?? QUICK_UNLINK_BYTES).catch((error) => {
      if (errnoCode(error) !== "EFBIG" || limitBytes !== undefined) throw error;
      return this.#call("unlink", path);
    });
  }

  async #call<C extends FileCall>(
    call: C,
    ...args: Parameters<Files[C]>
  ): Promise<Awaited<ReturnType<Files[C]>>> {
    const lane = this.#lanes[call === "unlink" && args.length === 1 ? "bulk" : CALL_KINDS[call]];
    const mount = this.#mountOf(args);
    const refusal = this.#refusalOf(lane.kind) ?? this.#refusalAt(mount, lane.kind);
    if (refusal) throw refusal;
    const provided = isRestricted(call)
      ? this.#writes
      : call === "lstatDown"
      ? this.#known ?? this.#absence
      : undefined;
    if (provided instanceof VirtxError) throw provided;
    if (lane.waiting(mount) >= MAX_WAITING) {
      throw new VirtxError("overloaded", `storage "${this.#o.root}" is overloaded`, {
        retryAfterS: RETRY_AFTER_S,
      });
    }
    return await this.#enter(lane, call, args, provided) as Awaited<ReturnType<Files[C]>>;
  }

  #enter(lane: Lane, call: FileCall, args: readonly unknown[], provided?: WriteGuard): Promise<unknown> {
    const { promise, resolve, reject } = Promise.withResolvers<unknown>();
    const mount = this.#mountOf(args);
    if (!this.#isWaiting) this.#waitingSince = this.#lastTick = performance.now(); // the time before does not count
    lane.enter({ id: ++this.#lastId, call, args, mount, provided, resolve, reject, openMs: 0 });
    this.#begin(lane);
    return promise;
  }

  #begin(lane: Lane): void {
    for (let next = lane.next(); next; next = lane.next()) {
      this.#worker ??= this.#start();
      const { id, call, args, mount, provided } = next;
      const request: FileRequest = { id, call, args, mount, provided };
      if (this.#early) this.#early.push(request);
      else this.#worker.postMessage(request);
    }
  }

  #start(): FilesPort {
    const worker = this.#o.worker();
    const early: FileRequest[] = this.#early = [];
    worker.onmessage = ({ data }: MessageEvent<FileReply | typeof LISTENING>) => {
      if (data !== LISTENING) return this.#answered(data);
      if (this.#early === early) this.#early = undefined;
      for (const request of early) worker.postMessage(request);
    };
    worker.onerror = (event) => {
      event.preventDefault();
      if (this.#worker === worker) this.#lost(event.message, event.error);
    };
    return worker;
  }

  /**
   * Handles the end of the Worker, which only a defect can cause. As after a crash, open calls may have taken
   * effect or not.
   */
  #lost(reason: string, error: unknown): void {
    this.#worker = undefined;
    this.#o.log.defect("the worker of a storage has ended", error ?? reason, { storage: this.#o.root });
    const open = this.#allLanes.flatMap((lane) => lane.open.map(({ id }) => lane.close(id)));
    for (const call of open) {
      call?.reject(
        new VirtxError("internal", `the worker of storage "${this.#o.root}" has ended: ${reason}`),
      );
    }
  }

  #answered(reply: FileReply): void {
    for (const lane of this.#allLanes) {
      const call = lane.close(reply.id);
      if (!call) continue;
      if ("failure" in reply) call.reject(toError(reply.failure));
      else call.resolve(reply.value);
      this.#review();
      this.#begin(lane);
      return;
    }
  }

  #tick(): void {
    const now = performance.now();
    const ms = Math.min(now - this.#lastTick, MAX_TICK_MS);
    this.#lastTick = now;
    for (const lane of this.#allLanes) lane.tick(ms);
    if (this.#hungFor !== undefined) this.#hungFor += ms;
    if (now + TICK_MS / 2 >= this.#probeAt) this.#probe(); // ticks are not punctual
    this.#review();
    this.#tellOfSlowCalls();
  }

  /**
   * Makes a call that no cache can answer, unlike lstat(2). While the storage hangs, the intervals grow.
   * Repeating it is necessary: if the mount is replaced in the meantime, a call to the old one may never
   * return.
   */
  #probe(): void {
    this.#probeAt = performance.now() + Math.max(PROBE_MS, this.#hungFor ?? 0);
    this.#learnMounts();
    if (this.#lanes.read.isFull(OWN)) return; // the open calls show as much
    // even an error is an answer
    this.#enter(this.#lanes.read, "fileSystem", [this.#o.root]).catch(() => {});
  }

  /** The mount inside the storage to which a call leads, or that of the storage itself. */
  #mountOf([paths]: readonly unknown[]): string {
    const path = String(Array.isArray(paths) ? paths.at(-1) : paths);
    return this.#inner.find((mount) => path === mount.path || isBelow(path, mount.path))?.id ?? OWN;
  }

  #learnMounts(): void {
    try {
      const mounts = this.#o.mounts?.() ?? [];
      this.#inner = mounts.toReversed().toSorted((a, b) => b.path.length - a.path.length);
    } catch (error) {
      if (errnoCode(error) === undefined) throw error; // for want of descriptors, the known ones stay
    }
  }

  /** Why a file system inside the storage takes no calls of a kind, or undefined if it does. */
  #refusalAt(mount: string, kind: CallKind): VirtxError | undefined {
    if (mount === OWN) return undefined;
    const { read, write } = this.#lanes;
    const silentMs = Math.max(read.silentMs(mount), kind === "read" ? 0 : write.silentMs(mount));
    if (silentMs < this.#hungMs) return undefined;
    const path = this.#inner.find(({ id }) => id === mount)?.path ?? "what was mounted there";
    const reason = `"${path}" has not answered for ${seconds(silentMs)} s`;
    return new VirtxError("storage_unavailable", safe(reason), { retryAfterS: RETRY_AFTER_S });
  }

  /** Gives up calls to file systems inside the storage that hang, and reports those that answer again. */
  #reviewInner(): void {
    const before = this.#silent;
    const silent = new Set<string>();
    for (const lane of this.#allLanes) {
      for (const mount of lane.mounts) {
        const refusal = this.#refusalAt(mount, lane.kind);
        if (refusal === undefined) continue;
        silent.add(mount);
        const open = lane.kind === "read" ? lane.open.filter((call) => call.mount === mount) : [];
        for (const call of [...lane.takeWaiting(mount), ...open]) call.reject(refusal);
      }
    }
    this.#silent = silent;
    this.#giveUpWaits();
    if (before.isSubsetOf(silent)) return;
    for (const listener of this.#listeners) listener();
  }

  /**
   * Ends the waits of {@link whileAnswering} when a file system inside the storage leaves a write unfinished.
   * Some of them may be for others, but what they wait for continues. Later calls to that one are refused.
   */
  #giveUpWaits(): void {
    const { write } = this.#lanes;
    const stuck = new Set(write.mounts.filter((mount) => write.silentMs(mount) >= this.#hungMs + TICK_MS));
    for (const mount of stuck.difference(this.#stuck)) {
      const refusal = this.#refusalAt(mount, "write");
      if (refusal === undefined) continue;
      for (const giveUp of [...this.#impatient]) giveUp(refusal.message);
    }
    this.#stuck = stuck;
  }

  /** Checks whether the storage hangs, and acts on a change. */
  #review(): void {
    if (!this.#isWaiting && this.#hungFor === undefined && this.#silent.size + this.#stuck.size === 0) return;
    this.#reviewInner();
    const { root, health, log } = this.#o;
    const reason = this.#silence();
    const cause = `storage ${root}`;
    if (reason === undefined) {
      if (!health.clear(cause)) return;
      log.warn("storage answers again", {
        storage: root,
        ms: Math.round(this.#hungMs + (this.#hungFor ?? 0)),
      });
      this.#hungFor = undefined;
      for (const listener of this.#listeners) listener();
      return;
    }
    if (
      health.report(cause, {
        code: "storage_unavailable",
        subject: "pool:/vms",
        cause: "storage",
        reason: reason.replaceAll('"', ""),
        blocking: true,
      })
    ) {
      log.error("storage does not answer", { storage: root, reason });
    }
    this.#hungFor ??= 0;
    const refused = this.#allLanes.filter((lane) => this.#refusalOf(lane.kind))
      .flatMap((lane) => [...lane.takeWaiting(), ...(lane.kind === "read" ? lane.open : [])]);
    const error = new VirtxError("storage_unavailable", safe(reason), { retryAfterS: RETRY_AFTER_S });
    for (const call of refused) call.reject(error);
    // Callers whose own calls were just refused get a better message from that, so these waits end one tick
    // later.
    if (this.#hungFor < TICK_MS) return;
    for (const giveUp of [...this.#impatient]) giveUp(reason);
  }

  #tellOfSlowCalls(): void {
    const { root, health, log } = this.#o;
    const cause = `slow storage ${root}`;
    const slowest = [...this.#lanes.read.open, ...this.#lanes.write.open].reduce<PendingCall | undefined>(
      (longest, call) => longest && longest.openMs >= call.openMs ? longest : call,
      undefined,
    );
    if (slowest === undefined || slowest.openMs < SLOW_MS || this.#hungFor !== undefined) {
      health.clear(cause);
      return;
    }
    const reason = `storage ${root} has not finished a call (${slowest.call}) for ${
      seconds(slowest.openMs)
    } s, while others are answered`;
    if (health.report(cause, { code: "pool_slow", subject: "pool:/vms", reason })) {
      log.warn("storage leaves a call unanswered", { storage: root, call: slowest.call });
    }
  }

  /** Why the storage counts as hung, or undefined if it does not. */
  #silence(): string | undefined {
    const { read, write } = this.#lanes;
    const [lane, what] = this.#isSilent(read) ? [read, "answered"] : [write, "finished a write"];
    return this.#isSilent(lane)
      ? `storage "${this.#o.root}" has not ${what} for ${seconds(lane.silentMs())} s`
      : undefined;
  }

  #isSilent(lane: Lane): boolean {
    return lane.silentMs() >= this.#hungMs;
  }

  /** Reads continue if only writes hang. */
  #refusalOf(kind: CallKind): VirtxError | undefined {
    return kind === "read" && !this.#isSilent(this.#lanes.read) ? undefined : this.refusal();
  }

  /** Whether any call is open. */
  /**
   * Whether calls have been open without a break for so long. Unlike {@link refusal}, that needs no regular
   * tick.
   */
  hasWaitedFor(ms: number): boolean {
    return this.#isWaiting && performance.now() - this.#waitingSince > ms;
  }

  get #isWaiting(): boolean {
    const { read, write, bulk, program } = this.#lanes;
    return !(read.isIdle && write.isIdle && bulk.isIdle && program.isIdle);
  }

  get #allLanes(): readonly Lane[] {
    return Object.values(this.#lanes);
  }
}

function isRestricted(call: FileCall): boolean {
  return CALL_KINDS[call] === "write" && call !== "writeOnce";
}

function seconds(ms: number): number {
  return Math.floor(ms / 1_000);
}
