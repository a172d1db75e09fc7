// SPDX-License-Identifier: GPL-2.0-or-later
import { displayName } from "../model/access/principal.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { inBackground } from "../std/background.ts";
import { writeAll } from "../std/bytes.ts";
import type { Clock } from "../std/clock.ts";
import { Coalescer } from "../std/coalescer.ts";
import { parseIfJson } from "../std/json.ts";
import { type AuditEntry, AuditEntrySchema } from "../wire/audit.ts";
import { lineBlocks } from "./line_blocks.ts";
import { hashOf, LineHasher } from "./line_hasher.ts";

/** What is recorded. The trail adds the rest. */
export type AuditEvent = Omit<AuditEntry, "n" | "time" | "previous">;

/** Where the chain of an audit trail is broken. */
export interface AuditFlaw {
  /** The number of the first entry that does not follow from the one before it. */
  readonly n: number;
  readonly reason: string;
}

/** The fields by which entries can be selected. */
const FILTERS = ["target", "who", "operation"] as const;

/** Entries must match each field that is given. */
export interface AuditSearch extends Partial<Record<(typeof FILTERS)[number], string | undefined>> {
  /** Only entries with a lower number. */
  readonly before?: number | undefined;
}

export interface AuditTrailOptions {
  /** An absolute path. Created for root alone if it does not exist. */
  readonly directory: string;
  readonly clock: Clock;
  /** A new file begins after this many bytes. */
  readonly fileBytes?: number;
  /** The number of files that are kept. */
  readonly files?: number;
}

/** An entry that is not on stable storage yet. */
interface PendingEntry {
  readonly line: string;
  readonly written: PromiseWithResolvers<void>;
}

/** With an entry of 300 bytes and two entries for a change, this is room for 400,000 changes. */
const FILE_BYTES = 8 * 1024 * 1024;
const FILES = 32;
/** Longer texts of clients are cut off. */
const TEXT_LENGTH = 300;
const NAME = /^\d{12}\.jsonl$/;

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
    const o = { fileBytes: FILE_BYTES, files: FILES, ...options };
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
    const line = JSON.stringify(
      entry,
      (_, value) => typeof value === "string" ? value.slice(0, TEXT_LENGTH) : value,
    );
    this.#hash = hashOf(line);
    const written = Promise.withResolvers<void>();
    this.#pending.push({ line, written });
    inBackground(this.#writes.run());
    await written.promise;
  }

  /** Returns the newest entries first. Only lines that contain the wanted values are parsed. */
  async *entries(search: AuditSearch = {}, signal?: AbortSignal): AsyncGenerator<AuditEntry> {
    const { before = Infinity } = search;
    const filters = FILTERS.filter((field) => search[field] !== undefined);
    // A display name is only a part of the recorded one.
    const values = filters.map((field) => {
      const quoted = JSON.stringify(search[field]);
      return field === "who" ? quoted.slice(1, -1) : quoted;
    });
    const matches = (entry: AuditEntry, field: typeof FILTERS[number]): boolean =>
      entry[field] === search[field] || field === "who" && displayName(entry.who ?? "") === search.who;
    const mayMatch = (text: string): boolean => values.every((value) => text.includes(value));
    for (const name of (await fileNames(this.#o.directory)).reverse()) {
      if (Number.parseInt(name) >= before) continue;
      for await (const block of lineBlocks(`${this.#o.directory}/${name}`, "end")) {
        requireWanted(signal);
        if (!mayMatch(block)) continue;
        for (const line of linesIn(block).filter(mayMatch).reverse()) {
          const entry = parseEntry(line);
          if (entry && entry.n < before && filters.every((field) => matches(entry, field))) {
            yield entry;
          }
        }
      }
    }
  }

  /** Checks the chain of all files that are left. Undefined if it is unbroken. */
  async flaw(signal?: AbortSignal): Promise<AuditFlaw | undefined> {
    using hasher = new LineHasher();
    const { n: newest } = this.#stored;
    let last: { readonly n: number; readonly hash: string } | undefined;
    for (const name of await fileNames(this.#o.directory)) {
      const first = Number.parseInt(name);
      if (last !== undefined && first !== last.n + 1) return { n: last.n + 1, reason: "entries are missing" };
      let n = first;
      for await (const block of lineBlocks(`${this.#o.directory}/${name}`, "start")) {
        requireWanted(signal);
        for (const line of linesIn(block)) {
          const reason = brokenLink(line, n, last?.hash);
          if (reason !== undefined) return { n, reason };
          last = { n: n++, hash: hasher.hash(line) };
        }
      }
    }
    const n = last?.n ?? 0;
    return n >= newest ? undefined : { n: n + 1, reason: "the newest entries are missing" };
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
    const { directory, files } = this.#o;
    const file = await openFile(`${directory}/${nameOf(this.#stored.n + 1)}`);
    this.#file.close();
    this.#file = file;
    this.#stored = { ...this.#stored, bytes: 0 };
    for (const name of (await fileNames(directory)).slice(0, -files)) {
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
  return names.filter((name) => NAME.test(name)).sort();
}

async function linesOf(path: string): Promise<string[]> {
  return linesIn(await Deno.readTextFile(path));
}

function linesIn(text: string): string[] {
  return text.split("\n").filter((line) => line !== "");
}

function requireWanted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) {
    throw new VirtxError("unavailable", "Cannot read the audit log: the request was cancelled");
  }
}

/** Why a line is not entry `n` after a line with that hash. Undefined if it is, or is no entry at all. */
function brokenLink(line: string, n: number, previous: string | undefined): string | undefined {
  // The schema costs more than all the rest, and only matters for a line that does not fit.
  const unchecked = parseIfJson(line) as Partial<AuditEntry> | null | undefined;
  const fits = unchecked?.n === n && (previous === undefined || unchecked.previous === previous);
  if (fits || parseEntry(line) === undefined) return undefined;
  return unchecked?.n === n ? "the entry before it was changed" : "entries are missing, or were added";
}

/** Returns undefined for what is left of a line that a crash has cut off. */
function parseEntry(line: string): AuditEntry | undefined {
  return AuditEntrySchema.safeParse(parseIfJson(line)).data;
}
