// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../std/background.ts";
import { PosixError } from "./errno.ts";
import { CALL_KINDS, type FileCall } from "./files.ts";
import { type FileReply, type FileRequest, type FilesPort, LISTENING } from "./files_port.ts";
import { replyTo } from "./files_reply.ts";
import type { Libc } from "./libc.ts";
import { LocalFiles } from "./local_files.ts";

/** Calls that only look, and leave no file that this thread would have to close, which could hang. */
const LOOKS: ReadonlySet<FileCall> = new Set([
  "lstat",
  "lstatDown",
  "stamps",
  "read",
  "names",
  "directories",
  "realPath",
  "identity",
  "mountedFile",
  "fileSystem",
]);
/**
 * How many of the isolate's 32 threads may wait for the storage. libvirt can hold up the other 30
 * (scheduler.ts), and does if the disks of its guests are on the same storage.
 */
const PLACES = 2;
/** If a look takes longer, the storage may hang. Then the others are left to the Worker. */
const SLOW_MS = 500;
/** A Worker ends when nobody has needed it for this long. Starting one takes a tenth of a second. */
const IDLE_MS = 20_000;
/** So many stamps without a pause are a scan. On the thread pool they cost as much as starting a Worker. */
const SCAN_PATHS = 1_000;
/** The Workers for scans. Periodic looks must not keep them alive. */
const SCANNERS: readonly string[] = ["scanner 1", "scanner 2"], SCANNER_IDLE_MS = 1_000;

/** So many looks without a pause are worth a Worker, if each waits for a server. */
const BURST_LOOKS = 200;

/** The Worker of one file system, or a scanner. */
interface Helper {
  readonly worker: Worker;
  /** Its open requests, by their ids. */
  readonly open: Map<number, FileRequest>;
  /** Requests that are sent once it listens. Undefined if it already does. */
  early: FileRequest[] | undefined;
  /** The ids of the open requests that this isolate could have served. They do not keep it alive. */
  readonly optional: Set<number>;
  /** Until when it stays (performance.now). */
  neededUntil: number;
  end: ReturnType<typeof setTimeout> | undefined;
}

/**
 * Workers for files that only exist while they are needed, because each takes 10 MiB. At rest, the daemon
 * only looks at the storage now and then. A few threads of this isolate do that, as long as the storage
 * answers quickly.
 *
 * Each file system has its own Worker. One that hangs keeps the threads of its calls, and closing one of its
 * files stops the whole Worker.
 *
 * In a scan of many files, waking a thread costs far more than each stat. So scanners make blocking calls.
 * Their requests take the places of this isolate's looks, so a file that hangs holds up at most two.
 *
 * On NFS, looks go to the Worker while it is there anyway: it has the threads to overlap their round trips.
 */
export class ThriftyWorker implements FilesPort {
  onmessage: FilesPort["onmessage"] = null;
  onerror: FilesPort["onerror"] = null;
  readonly #start: () => Worker;
  readonly #files: LookingFiles;
  readonly #idleMs: number;
  /** When the looks of this isolate began, by their requests' ids. The first is the oldest. */
  readonly #looks = new Map<number, number>();
  #waiting: FileRequest[] = [];
  /** By file system. */
  readonly #helpers = new Map<string, Helper>();
  /** How many stamps were requested since the last pause. */
  #stamps = 0;
  /** The same for looks. */
  #burst = 0;
  #hurry: ReturnType<typeof setTimeout> | undefined;

  /**
   * @param start starts a real Worker, which must run serveFiles
   * @param files looks at the storage from this isolate
   * @param idleMs replaces {@link IDLE_MS}, for tests
   */
  constructor(start: () => Worker, files: LookingFiles, idleMs = IDLE_MS) {
    this.#start = start;
    this.#files = files;
    this.#idleMs = idleMs;
    queueMicrotask(() => this.#tell(LISTENING));
  }

  postMessage(request: FileRequest): void {
    if (!LOOKS.has(request.call) || this.#isSlow) return this.#send(request);
    if (this.#looks.size === 0) this.#stamps = this.#burst = 0;
    this.#burst++;
    if (this.#isFasterInWorker(request)) return this.#send(request, true);
    if (request.call === "stamps") this.#stamps += (request.args[0] as readonly string[]).length;
    this.#waiting.push(request);
    this.#lookOn();
  }

  terminate(): void {
    clearTimeout(this.#hurry);
    this.#waiting = [];
    for (const mount of this.#helpers.keys()) this.#rest(mount);
  }

  get #isSlow(): boolean {
    const [oldest] = this.#looks.values();
    return oldest !== undefined && performance.now() - oldest > SLOW_MS;
  }

  /** Bulk work can stall a Worker, which must not look like storage that hangs. So the probe stays here. */
  #isFasterInWorker({ call, mount }: FileRequest): boolean {
    const helper = this.#helpers.get(mount);
    if (call === "fileSystem" || !helper && this.#burst < BURST_LOOKS) return false;
    const isBusy = helper?.open.values().some((open) => ["bulk", "program"].includes(CALL_KINDS[open.call]));
    return !isBusy && this.#files.asksServer;
  }

  #lookOn(): void {
    while (this.#looks.size < PLACES) {
      const next = this.#waiting.shift();
      if (!next) return;
      inBackground(this.#look(next));
    }
    if (this.#waiting.length === 0) return;
    this.#hurry ??= setTimeout(() => {
      this.#hurry = undefined;
      if (this.#isSlow) { for (const request of this.#waiting.splice(0)) this.#send(request); }
      else this.#lookOn();
    }, SLOW_MS);
  }

  async #look(request: FileRequest): Promise<void> {
    this.#looks.set(request.id, performance.now());
    const scanner = request.call === "stamps" && this.#scanner();
    if (scanner) return this.#send({ ...request, args: [request.args[0], true], mount: scanner });
    const reply = await replyTo(this.#files, request);
    this.#looks.delete(request.id);
    if ("failure" in reply) this.#send(request); // the Worker knows the reason of each failure
    else this.#tell(reply);
    this.#lookOn();
  }

  /** Undefined outside a scan. A second one only pays off if each stat waits for a server. */
  #scanner(): string | undefined {
    const [first = "", second] = SCANNERS, helper = this.#helpers.get(first);
    if (!helper && this.#stamps < SCAN_PATHS) return undefined;
    return helper?.open.size && this.#files.asksServer ? second : first;
  }

  #send(request: FileRequest, isOptional: boolean = false): void {
    const helper = this.#runnerOf(request) ?? this.#helpers.get(request.mount) ?? this.#begin(request.mount);
    helper.open.set(request.id, request);
    if (isOptional) helper.optional.add(request.id);
    if (helper.early) helper.early.push(request);
    else helper.worker.postMessage(request, consumed(request));
    clearTimeout(helper.end);
  }

  /** The Worker that runs the program which a request is to stop. Such a request names no file. */
  #runnerOf({ call, args: [program] }: FileRequest): Helper | undefined {
    if (call !== "stop") return undefined;
    return this.#helpers.values().find(({ open }) =>
      open.values().some(({ call, args: [, id] }) => call === "run" && id === program)
    );
  }

  #begin(mount: string): Helper {
    const worker = this.#start();
    const helper: Helper = {
      worker,
      open: new Map(),
      early: [],
      optional: new Set(),
      neededUntil: 0,
      end: undefined,
    };
    const idleMs = SCANNERS.includes(mount) ? SCANNER_IDLE_MS : this.#idleMs;
    worker.onmessage = ({ data }: MessageEvent<FileReply | typeof LISTENING>) => {
      if (data === LISTENING) {
        for (const request of helper.early ?? []) worker.postMessage(request, consumed(request));
        helper.early = undefined;
        return;
      }
      helper.open.delete(data.id);
      const now = performance.now();
      const burstMs = helper.optional.size > PLACES ? Math.min(idleMs, SCANNER_IDLE_MS) : 0;
      const neededMs = helper.optional.delete(data.id) ? burstMs : idleMs;
      helper.neededUntil = Math.max(helper.neededUntil, now + neededMs);
      if (helper.open.size === 0) helper.end = setTimeout(() => this.#rest(mount), helper.neededUntil - now);
      if (this.#looks.delete(data.id)) this.#lookOn();
      this.#tell(data);
    };
    worker.onerror = (event) => {
      this.terminate();
      this.onerror?.(event);
    };
    this.#helpers.set(mount, helper);
    return helper;
  }

  #rest(mount: string): void {
    const helper = this.#helpers.get(mount);
    this.#helpers.delete(mount);
    clearTimeout(helper?.end);
    helper?.worker.terminate();
  }

  #tell(data: FileReply | typeof LISTENING): void {
    this.onmessage?.(new MessageEvent("message", { data }));
  }
}

/** Reads files without closing them on this thread. Fails where {@link LocalFiles} would give a reason. */
export class LookingFiles extends LocalFiles {
  readonly #libc: Libc;

  constructor(libc: Libc) {
    super(libc);
    this.#libc = libc;
  }

  get asksServer(): boolean {
    return this.#libc.hasNfsClient();
  }

  override async read(path: string, limitBytes: number): Promise<Uint8Array<ArrayBuffer> | undefined> {
    const info = await this.lstat(path);
    if (!info) return undefined;
    const isRead = info.isFile && info.size <= limitBytes;
    const content = isRead ? await this.#libc.readWhole(path, info.size) : undefined;
    if (!content) throw new PosixError("EIO", `Cannot read "${path}" here`, "storage");
    return content;
  }
}

/** The buffers that move to the Worker instead of being copied. */
function consumed({ call, args: [, , content, consume] }: FileRequest): ArrayBuffer[] {
  return call === "writeAt" && consume ? [(content as Uint8Array<ArrayBuffer>).buffer] : [];
}
