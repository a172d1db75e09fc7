// SPDX-License-Identifier: GPL-2.0-or-later
import { errorMessage, VirtxError } from "../model/error.ts";
import { inBackground } from "../std/background.ts";
import { writeAll } from "../std/bytes.ts";
import type { Clock } from "../std/clock.ts";
import { Coalescer } from "../std/coalescer.ts";
import type { AuditEntry } from "../wire/audit.ts";
import {
  type AuditFiles,
  type AuditFlaw,
  type AuditSearch,
  findFlaw,
  linesIn,
  logFiles,
  searchLog,
} from "./audit_reading.ts";
import { lineBlocks } from "./line_blocks.ts";
import { hashOf } from "./line_hasher.ts";

/** What is recorded. The trail adds the rest. */
export type AuditEvent = Omit<AuditEntry, "n" | "time" | "previous">;

export interface AuditTrailOptions {
  /** An absolute path. Created for root alone if it does not exist. */
  readonly directory: string;
  readonly clock: Clock;
  /** A new file begins after this many bytes. */
  readonly fileBytes?: number;
  /** The number of files that are kept. */
  readonly files?: number;
  /** The same for files that were written within a year. */
  readonly filesMax?: number;
}

/** An entry that is not on stable storage yet. */
interface PendingEntry {
  readonly line: string;
  readonly written: PromiseWithResolvers<void>;
}

/** With 2.5 KiB for a change of a definition, this is room for 100,000 of them. */
const FILE_BYTES = 8 * 1024 * 1024;
const FILES = 32;
/** A busy host keeps up to this many files, to reach back a year. */
const FILES_MAX = 128;
const KEPT_MS = 365 * 86_400_000;
/** Longer texts of clients are cut off. Old and new values have their own limits: see audit_values.ts. */
const TEXT_LENGTH = 300;

/**
 * The audit trail of this host: who did what, on what, from where, and how it ended. Each entry is a line of
 * JSON that contains the hash of the line before, so no entry can be changed, removed or added in the middle
 * without a trace. The files are local and belong to root. Whoever is root on the host can still rewrite all
 * of them.
 */
export class AuditTrail implements AsyncDisposable {
  readonly #o: Required<AuditTrailOptions>;
  #file: Deno.FsFile;
  /** The number and the hash of the last line on stable storage, and the length of its file. */
  #stored: { readonly n: number; readonly hash: string; readonly bytes: number };
  /** The same for the last line of {@link #pending}. */
  #n: number;
  #hash: string;
  #pending: PendingEntry[] = [];
  readonly #writes = new Coalescer<void>(() => this.#write());

  private constructor(options: Required<AuditTrailOptions>, file: Deno.FsFile, n: number, hash: string) {
    this.#o = options;
    this.#file = file;
    this.#stored = { n, hash, bytes: file.statSync().size };
    this.#n = n;
    this.#hash = hash;
  }

  /**
   * Continues the trail of an earlier start.
   * @throws VirtxError unavailable if the directory cannot be read or written
   */
  static async open(options: AuditTrailOptions): Promise<AuditTrail> {
    const o = { fileBytes: FILE_BYTES, files: FILES, filesMax: options.files ?? FILES_MAX, ...options };
    try {
      await Deno.mkdir(o.directory, { recursive: true, mode: 0o700 });
      const [name = nameOf(1), earlier] = (await fileNames(o.directory)).reverse();
      const file = await openFile(`${o.directory}/${name}`);
      const lines = (await Deno.readTextFile(`${o.directory}/${name}`)).split("\n");
      const torn = lines.pop() ?? "";
      const n = Number.parseInt(name) - 1 + lines.length;
      if (torn === "") {
        // A file is empty if nothing could be written after it was made. Its first entry follows from the
        // file before.
        const isEmpty = lines.length === 0 && earlier !== undefined;
        const last = (isEmpty ? await linesOf(`${o.directory}/${earlier}`) : lines).at(-1);
        return new AuditTrail(o, file, n, hashOf(last));
      }
      // A crash has cut the last line off. It stays, and the next entries follow from what is left of it.
      await writeAll(file, new TextEncoder().encode("\n"));
      const trail = new AuditTrail(o, file, n + 1, hashOf(torn));
      const note = "virtxd or the host ended while the entry before was written";
      await trail.append({ request: "", note });
      return trail;
    } catch (cause) {
      const message = `Cannot open the audit log in ${o.directory}: ${errorMessage(cause)}`;
      throw new VirtxError("unavailable", message, { cause });
    }
  }

  /** Waits until all entries are on stable storage. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#writes.idle();
    this.#file.close();
  }

  /**
   * Adds an entry. It is on stable storage when this resolves.
   * @throws VirtxError storage if it cannot be written
   */
  async append(event: AuditEvent): Promise<void> {
    const entry = { n: ++this.#n, time: this.#o.clock(), ...event, previous: this.#hash };
    const fields = Object.entries(entry).map((
      [key, value],
    ) => [key, typeof value === "string" ? value.slice(0, TEXT_LENGTH) : value]);
    const line = JSON.stringify(Object.fromEntries(fields));
    this.#hash = hashOf(line);
    const written = Promise.withResolvers<void>();
    this.#pending.push({ line, written });
    inBackground(this.#writes.run());
    await written.promise;
  }

  /** See {@link searchLog}. */
  entries(search: AuditSearch = {}, signal?: AbortSignal): AsyncGenerator<AuditEntry> {
    return searchLog(this.#files, search, signal);
  }

  /** See {@link findFlaw}. */
  flaw(signal?: AbortSignal): Promise<AuditFlaw | undefined> {
    return findFlaw(this.#files, this.#stored.n, signal);
  }

  /** The number of the last entry on stable storage. */
  get newest(): number {
    return this.#stored.n;
  }

  /** The names of its files, the oldest first. */
  names(): Promise<readonly string[]> {
    return fileNames(this.#o.directory);
  }

  /** A part of a file, which is shorter at its end. */
  async read(name: string, offset: number, bytes: number): Promise<Uint8Array<ArrayBuffer>> {
    using file = await Deno.open(`${this.#o.directory}/${name}`);
    const buffer = new Uint8Array(Math.max(0, Math.min(bytes, (await file.stat()).size - offset)));
    await file.seek(offset, Deno.SeekMode.Start);
    return buffer.slice(0, await file.read(buffer) ?? 0);
  }

  get #files(): AuditFiles {
    return {
      names: () => this.names(),
      blocks: (name, from) => lineBlocks(`${this.#o.directory}/${name}`, from),
    };
  }

  /** Writes what is pending, in groups: what arrives during a write has to wait for the disk only once. */
  async #write(): Promise<void> {
    while (this.#pending.length > 0) {
      const group = this.#pending;
      this.#pending = [];
      try {
        if (this.#stored.bytes >= this.#o.fileBytes) await this.#beginFile();
        const bytes = new TextEncoder().encode(group.map(({ line }) => line + "\n").join(""));
        await writeAll(this.#file, bytes);
        await this.#file.syncData();
        this.#stored = {
          n: this.#stored.n + group.length,
          hash: hashOf(group.at(-1)?.line),
          bytes: this.#stored.bytes + bytes.length,
        };
        for (const { written } of group) written.resolve();
      } catch (cause) {
        await this.#giveUp(group, cause);
      }
    }
  }

  /** Goes back to the last line that was stored. What is pending by now follows from lines that are lost. */
  async #giveUp(group: readonly PendingEntry[], cause: unknown): Promise<void> {
    await this.#file.truncate(this.#stored.bytes).catch(() => {}); // the next start closes half a line
    const lost = [...group, ...this.#pending];
    this.#pending = [];
    this.#n = this.#stored.n;
    this.#hash = this.#stored.hash;
    const error = new VirtxError("storage", `Cannot write the audit log: ${errorMessage(cause)}`, {
      cause,
    });
    for (const { written } of lost) written.reject(error);
  }

  async #beginFile(): Promise<void> {
    const { directory, files, filesMax, clock } = this.#o;
    const file = await openFile(`${directory}/${nameOf(this.#stored.n + 1)}`);
    this.#file.close();
    this.#file = file;
    this.#stored = { ...this.#stored, bytes: 0 };
    const names = await fileNames(directory);
    for (const [at, name] of names.slice(0, -files).entries()) {
      const { mtime } = await Deno.stat(`${directory}/${name}`);
      if (names.length - at <= filesMax && clock() - Number(mtime) < KEPT_MS) break;
      await Deno.remove(`${directory}/${name}`);
    }
  }
}

async function openFile(path: string): Promise<Deno.FsFile> {
  return await Deno.open(path, { append: true, create: true, mode: 0o600 });
}

/** A file is named by the number of its first entry, so the names are in order. */
function nameOf(first: number): string {
  return `${String(first).padStart(12, "0")}.jsonl`;
}

async function fileNames(directory: string): Promise<string[]> {
  const names = await Array.fromAsync(Deno.readDir(directory), ({ name }) => name);
  return logFiles(names);
}

async function linesOf(path: string): Promise<string[]> {
  return linesIn(await Deno.readTextFile(path));
}
