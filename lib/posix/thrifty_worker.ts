// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../std/background.ts";
import { PosixError } from "./errno.ts";
import type { FileCall, Files } from "./files.ts";
import { type FileReply, type FileRequest, type FilesPort, LISTENING } from "./files_port.ts";
import { replyTo } from "./files_reply.ts";
import type { Libc } from "./libc.ts";
import { LocalFiles } from "./local_files.ts";

/** Calls that only look, and leave no file that this thread would have to close, which could hang. */
const LOOKS: ReadonlySet<FileCall> = new Set([
  "lstat",
  "lstatDown",
  "read",
  "names",
  "directories",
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
/** The Worker ends when nobody has needed it for this long. */
const IDLE_MS = 60_000;

/**
 * A Worker for files that only exists while it is needed, because it takes 10 MiB. At rest, the daemon only
 * looks at the storage now and then. A few threads of this isolate do that, as long as the storage answers
 * quickly.
 */
export class ThriftyWorker implements FilesPort {
  onmessage: FilesPort["onmessage"] = null;
  onerror: FilesPort["onerror"] = null;
  readonly #start: () => Worker;
  readonly #files: Files;
  readonly #idleMs: number;
  /** When the looks of this isolate began, by their requests' ids. The first is the oldest. */
  readonly #looks = new Map<number, number>();
  #waiting: FileRequest[] = [];
  #worker: Worker | undefined;
  /** The ids of the Worker's open requests. */
  readonly #open = new Set<number>();
  /** Requests that are sent once the Worker listens. Undefined if it already does. */
  #early: FileRequest[] | undefined;
  #hurry: ReturnType<typeof setTimeout> | undefined;
  #end: ReturnType<typeof setTimeout> | undefined;

  /**
   * @param start starts the real Worker, which must run serveFiles
   * @param files looks at the storage from this isolate
   * @param idleMs replaces {@link IDLE_MS}, for tests
   */
  constructor(start: () => Worker, files: Files, idleMs = IDLE_MS) {
    this.#start = start;
    this.#files = files;
    this.#idleMs = idleMs;
    queueMicrotask(() => this.#tell(LISTENING));
  }

  postMessage(request: FileRequest): void {
    if (!LOOKS.has(request.call) || this.#isSlow) return this.#send(request);
    this.#waiting.push(request);
    this.#lookOn();
  }

  terminate(): void {
    clearTimeout(this.#hurry);
    clearTimeout(this.#end);
    this.#waiting = [];
    this.#worker?.terminate();
    this.#worker = undefined;
  }

  get #isSlow(): boolean {
    const [oldest] = this.#looks.values();
    return oldest !== undefined && performance.now() - oldest > SLOW_MS;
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
    const reply = await replyTo(this.#files, request);
    this.#looks.delete(request.id);
    if ("failure" in reply) this.#send(request); // the Worker knows the reason of each failure
    else this.#tell(reply);
    this.#lookOn();
  }

  #send(request: FileRequest): void {
    const worker = this.#worker ??= this.#begin();
    this.#open.add(request.id);
    if (this.#early) this.#early.push(request);
    else worker.postMessage(request);
    clearTimeout(this.#end);
    this.#end = undefined;
  }

  #begin(): Worker {
    const worker = this.#start();
    this.#early = [];
    worker.onmessage = ({ data }: MessageEvent<FileReply | typeof LISTENING>) => {
      if (data === LISTENING) {
        const early = this.#early ?? [];
        this.#early = undefined;
        for (const request of early) worker.postMessage(request);
        return;
      }
      this.#open.delete(data.id);
      if (this.#open.size === 0) this.#end ??= setTimeout(() => this.#rest(), this.#idleMs);
      this.#tell(data);
    };
    worker.onerror = (event) => {
      this.terminate();
      this.onerror?.(event);
    };
    return worker;
  }

  #rest(): void {
    this.#end = undefined;
    this.#worker?.terminate();
    this.#worker = undefined;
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

  override async read(path: string, limitBytes: number): Promise<Uint8Array<ArrayBuffer> | undefined> {
    const info = await this.lstat(path);
    if (!info) return undefined;
    const isRead = info.isFile && info.size <= limitBytes;
    const content = isRead ? await this.#libc.readWhole(path, info.size) : undefined;
    if (!content) throw new PosixError("EIO", `Cannot read "${path}" here`, "storage");
    return content;
  }
}
