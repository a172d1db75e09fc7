// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { VirtxError } from "../model/error.ts";
import { mention, msg, safe } from "../model/message.ts";
import { type FaultHook, noFault } from "../std/fault.ts";
import { isUuid } from "../model/uuid.ts";
import { RECORD_FORMATS } from "../model/cluster/versions.ts";
import { errnoCode } from "../posix/errno.ts";
import { trySteps } from "../posix/file_steps.ts";
import { type Files, type FileStep, JUST_WRITTEN } from "../posix/files.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { Tree } from "../posix/tree.ts";
import { parseIfJson } from "../std/json.ts";

const FORMAT = RECORD_FORMATS.owners;
/** Far larger than any record. */
const LIMIT_BYTES = 64 << 10;
const DIRECTORY_MODE = 0o750;
const FILE_MODE = 0o640;
const GENERATION_NAME = /^([1-9]\d{0,14})\.json$/;
const KEY = /^[0-9a-f-]{32,36}$/;
const TEMP_NAME = /^\..*\.tmp$/;
/** Nobody is still writing a temporary file of this age. */
const LEFTOVER_MS = 3_600_000;
/**
 * Keys that have been free for this time may be removed. It is far longer than any host is suspended between
 * two steps of a write.
 */
const FREE_MS = 7 * 86_400_000;
/** How many temporary files are remembered for their removal. Others are removed when they are old. */
const LITTERED_MAX = 1_000;
/** How many keys one sweep checks. */
const SWEPT = 200;
/** How often a read or an update is repeated if other hosts interfere. */
const ATTEMPTS = 10;
/** How many earlier writes a generation names. */
const ANCESTORS = 32;

/** What a generation may have beside its value. A stored one may lack all of it. */
interface Envelope {
  readonly signature?: string | undefined;
  /** The writes that led to this one, newest first. */
  readonly after?: readonly string[] | undefined;
}

type Stored<T> = Envelope & { readonly write: string; readonly value: T | null };

/** The current generation of a key. */
export interface Generation<T> extends Envelope {
  readonly generation: number;
  /** The UUID of the write that created it. */
  readonly write: string;
  /** Undefined if the key is free, after it had a value. */
  readonly value: T | undefined;
  /**
   * The age of the generation, by the storage's clock. If that clock was set back, the distance between the
   * two times.
   */
  readonly ageMs: number;
}

export interface GenerationsOptions<T> {
  /** The shared storage, /vms. */
  readonly tree: Tree;
  /** The directory of the keys, relative to `tree`. */
  readonly directory: string;
  /** The schema of the stored values. */
  readonly schema: z.ZodType<T>;
  /** What the values are, for messages: "the owner of a disk". */
  readonly called: string;
  /** For records that may be larger than 64 KiB. */
  readonly maxBytes?: number;
  /** Fault points: `written`, `linked`, `decided`, `replaced`, `forgotten`. */
  readonly fault?: FaultHook | undefined;
}

/**
 * Values on shared storage that several hosts replace by compare-and-set. If two hosts want a key at the same
 * time, only one gets it.
 *
 * Each key has a directory with a file for each generation, `<g>.json`. The highest generation is the current
 * value. Generation g + 1 is created by link(2) from a complete file and never changed. The server decides
 * which link(2) succeeds. O_EXCL and rename(2) would not do: the first can leave an incomplete file, the
 * second overwrites. Three problems remain:
 * - The server's answer can get lost, and then the repeated call finds the file of the first one. So each
 *   write has an id, and the content of the file shows which write created it.
 * - Older generations are removed, so a host that was suspended since it read the key could reuse their
 *   names. So each host checks again after it has created its link. If there is a later generation, or if the
 *   one that it replaces is gone or belongs to another write, it was too late and removes its file.
 * - A directory may be listed from a cache, or be cached as missing. A change that this host makes in a
 *   directory invalidates the cache, so each read first creates and removes a temporary file. Its time is
 *   also the reference for ages, because the hosts' clocks differ.
 *
 * The directory of a free key remains until {@link sweep} removes it, so that its generations continue.
 * Afterwards they start again at 1. This does not mislead a host that was suspended in the meantime, because
 * it knows the write that it has seen.
 *
 * Errors: VirtxError `storage`, or `conflict` if a file has a newer format or is malformed. Such a record is
 * never replaced.
 */
export class Generations<T> {
  readonly #o: GenerationsOptions<T>;
  readonly #fault: FaultHook;
  readonly #stored: z.ZodType<Stored<T>>;
  /** Temporary files that are left over, because the storage hung. */
  readonly #littered = new Set<string>();

  constructor(options: GenerationsOptions<T>) {
    this.#o = options;
    this.#fault = options.fault ?? noFault;
    this.#stored = z.object({
      format: z.literal(FORMAT),
      signature: z.string().optional(),
      after: z.array(z.string()).optional(),
      write: z.string().refine(isUuid),
      value: options.schema.nullable(),
    });
  }

  /** Returns the current generation of a key, or undefined if it never had a value. */
  async read(key: string): Promise<Generation<T> | undefined> {
    return await this.#read(key, false);
  }

  /** @param trustsAbsence whether a missing directory is believed, although that may come from a cache */
  async #read(key: string, trustsAbsence: boolean): Promise<Generation<T> | undefined> {
    return await onStorage(msg`Cannot read ${this.#o.called}`, async () => {
      for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
        const found = await this.#look(this.#directory(key), trustsAbsence);
        if (found !== "changing") return found;
      }
      throw new VirtxError("unavailable", msg`${this.#directory(key)} keeps changing; try again`);
    });
  }

  /** Returns the keys that have or had a value. It writes nothing, like {@link glance}. */
  async keys(): Promise<string[]> {
    return await onStorage(
      msg`Cannot list ${this.#o.called}`,
      async () => (await this.#o.tree.directories(this.#o.directory)).filter((name) => KEY.test(name)),
    );
  }

  /**
   * Returns the number of the current generation, or 0 if the key never had a value. It writes nothing, so it
   * is cheap enough to be called often. On another file system than NFS it may come from a cache.
   */
  async glance(key: string): Promise<number> {
    return await onStorage(msg`Cannot read ${this.#o.called}`, async () => {
      const { tree } = this.#o;
      const directory = this.#directory(key);
      if ((await tree.missing(directory)).length > 0) return 0;
      return Math.max(0, ...generationsIn(await this.#files.names(tree.at(directory))));
    });
  }

  /** The keys that may be past these generations (0: none) by now. It opens nothing. */
  async changed(known: readonly (readonly [key: string, generation: number])[]): Promise<string[]> {
    const paths = known.flatMap(([key, generation]) => {
      const directory = this.#o.tree.at(this.#directory(key));
      return [
        generation ? `${directory}/${generation + 1}.json` : directory,
        `${directory}/${generation}.json`,
      ];
    });
    const stamps = await onStorage(msg`Cannot read ${this.#o.called}`, () => this.#files.stamps(paths));
    return known.filter(([, generation], at) =>
      stamps[2 * at] !== "-" || generation > 0 && stamps[2 * at + 1] === "-"
    ).map(([key]) => key);
  }

  /**
   * Replaces the value of a key, depending on its current one. This is repeated if another host was faster.
   * @param decide returns undefined to leave the key alone, or an undefined `value` to free it
   * @returns the previous generation, or the current one if the key was left alone
   * @throws VirtxError `unavailable` if other hosts are always faster, or the errors of `decide`
   */
  async update(
    key: string,
    decide: (now: Generation<T> | undefined) => Promise<{ readonly value: T | undefined } | undefined>,
  ): Promise<Generation<T> | undefined> {
    for (let attempt = 0; attempt < ATTEMPTS; attempt++) {
      // A new key's absence needs no proof if a write follows: it loses if the key exists after all.
      const now = await this.#read(key, attempt === 0);
      const wasMisled = async (): Promise<boolean> =>
        attempt === 0 && now === undefined && await this.read(key) !== undefined;
      let next: Awaited<ReturnType<typeof decide>>;
      try {
        next = await decide(now);
      } catch (error) {
        if (await wasMisled()) continue;
        throw error;
      }
      if (next === undefined) {
        if (await wasMisled()) continue;
        return now;
      }
      if (await this.replace(key, now?.generation ?? 0, next.value, now?.write)) return now;
    }
    const message = msg`Cannot record ${this.#o.called}: other hosts keep changing it; try again`;
    throw new VirtxError("unavailable", message, { retryAfterS: 1 });
  }

  /**
   * Replaces the value of a key if `expected` is still the current generation (0 if the key never had a
   * value). The new value is on stable storage when this resolves.
   * @param value undefined frees the key
   * @param seen the write that created the expected generation, if it is known
   * @returns false if another host was faster; read the key again
   */
  async replace(key: string, expected: number, value: T | undefined, seen?: string): Promise<boolean> {
    return await this.#put(key, expected, { write: crypto.randomUUID(), value: value ?? null }, seen) ===
      true;
  }

  /**
   * Like {@link replace}, for keys that are never swept. A write that another host has built on at once still
   * counts as won, because its successors name it.
   * @returns undefined if the successors do not tell, as stored ones may not
   */
  async append(key: string, seen: Generation<T> | undefined, next: Stored<T>): Promise<boolean | undefined> {
    const after = lineageOf(seen).slice(0, ANCESTORS);
    return await this.#put(key, seen?.generation ?? 0, { ...next, after }, seen?.write);
  }

  async #put(key: string, expected: number, next: Stored<T>, seen?: string): Promise<boolean | undefined> {
    const text = JSON.stringify({ format: FORMAT, ...next });
    const { maxBytes = LIMIT_BYTES } = this.#o;
    if (Buffer.byteLength(text) > maxBytes) {
      throw new VirtxError("conflict", msg`Cannot record ${this.#o.called}: the limit is ${maxBytes} bytes`);
    }
    return await onStorage(msg`Cannot record ${this.#o.called}`, async () => {
      const { tree } = this.#o;
      const directory = this.#directory(key);
      const { write } = next;
      const target = tree.at(`${directory}/${expected + 1}.json`);
      const names = await this.#publish(directory, target, text, write);
      if (names === undefined) return false;
      const numbers = generationsIn(names);
      const isNext = Math.max(...numbers) === expected + 1 && (expected === 0 || numbers.includes(expected));
      const before = tree.at(`${directory}/${expected}.json`);
      if (!isNext || (seen !== undefined && !await this.#isOf(before, seen))) {
        const now = next.after && await this.read(key);
        const winner = now && lineageOf(now)[now.generation - expected - 1];
        if (winner !== write) {
          await this.#files.unlink(target);
          return winner === undefined ? undefined : false;
        }
      }
      await this.#files.syncDirectory(tree.at(directory));
      await this.#fault("decided");
      for (const older of numbers.filter((number) => number <= expected)) {
        await this.#files.unlink(tree.at(`${directory}/${older}.json`));
      }
      await this.#fault("replaced");
      await this.#tidy();
      return true;
    });
  }

  /**
   * Removes keys that have been free for a long time, so that their number does not grow forever. Each call
   * checks only some of them. Any host can call it at any time.
   */
  async sweep(): Promise<void> {
    const { tree, directory, called } = this.#o;
    await onStorage(msg`Cannot tidy ${called}`, async () => {
      await this.#tidy();
      const keys = await this.keys();
      if (keys.length === 0) return;
      const now = await this.#refresh(directory);
      const first = Math.floor(Math.random() * keys.length);
      for (const key of [...keys.slice(first), ...keys.slice(0, first)].slice(0, SWEPT)) {
        const at = this.#directory(key);
        const [name, ...others] = generationsIn(await this.#files.names(tree.at(at)));
        if (others.length > 0) continue;
        if (name === undefined) {
          await this.read(key); // removes the remains of interrupted writes
          await this.#files.rmdirIfEmpty(tree.at(at));
          continue;
        }
        const facts = await this.#files.lstat(tree.at(`${at}/${name}.json`));
        if (facts && now !== undefined && now - facts.modifiedAt > FREE_MS) await this.#forget(key);
      }
    });
  }

  /**
   * Removes a key if it has been free for a long time. The key is freed once more first, so that the file
   * that is removed by its name belongs to this write. A host that writes to the key at the same time finds
   * the generation that it has seen, or the directory, missing and starts again.
   */
  async #forget(key: string): Promise<void> {
    const { tree } = this.#o;
    const directory = this.#directory(key);
    try {
      const now = await this.read(key);
      if (now === undefined || now.value !== undefined || now.ageMs < FREE_MS) return;
      if (!await this.replace(key, now.generation, undefined, now.write)) return;
      await this.#fault("forgotten");
      await this.#files.unlink(tree.at(`${directory}/${now.generation + 1}.json`));
      await this.#files.rmdirIfEmpty(tree.at(directory));
    } catch (error) {
      if (!(error instanceof VirtxError) || error.kind !== "conflict") throw error; // it stays
    }
  }

  async #look(directory: string, trustsAbsence: boolean): Promise<Generation<T> | undefined | "changing"> {
    const { tree } = this.#o;
    if (!await this.#exists(directory, trustsAbsence)) return undefined;
    const now = await this.#refresh(directory);
    if (now === undefined) return "changing";
    const names = await this.#files.names(tree.at(directory));
    for (const name of names.filter((name) => TEMP_NAME.test(name))) {
      await this.#unlinkLeftover(tree.at(`${directory}/${name}`), now);
    }
    const numbers = generationsIn(names);
    if (numbers.length === 0) return undefined;
    const generation = Math.max(...numbers);
    const path = tree.at(`${directory}/${generation}.json`);
    const [facts, content] = await Promise.all([this.#files.lstat(path), this.#content(path)]);
    if (!facts || !content) return "changing"; // a later generation has replaced it
    const { value, write, signature, after } = this.#parse(path, content);
    const ageMs = Math.abs(now - facts.modifiedAt);
    return { generation, write, value: value ?? undefined, ageMs, ...after && { signature, after } };
  }

  /** Whether a key has a directory. Unless it may, it does not rely on a cache. */
  async #exists(directory: string, trustsAbsence: boolean): Promise<boolean> {
    const { tree } = this.#o;
    const missing = await tree.missing(directory);
    if (missing.length === 0 || trustsAbsence) return missing.length === 0;
    if (missing.length > 1) await tree.make(this.#o.directory, DIRECTORY_MODE);
    await this.#refresh(this.#o.directory);
    return (await tree.missing(directory)).length === 0;
  }

  /**
   * Invalidates the cache of a directory. Returns the time on the storage's clock, or undefined if the
   * directory is gone.
   */
  async #refresh(directory: string): Promise<number | undefined> {
    const temp = this.#o.tree.at(`${directory}/.${crypto.randomUUID()}.tmp`);
    try {
      return await this.#files.probe(temp);
    } catch (error) {
      if (errnoCode(error) === "ENOENT") return undefined;
      this.#remember(temp);
      throw error;
    }
  }

  /** Removes a temporary file, or remembers it if the storage hangs. */
  async #discard(temp: string): Promise<void> {
    await this.#files.unlink(temp).catch(() => this.#remember(temp));
  }

  #remember(temp: string): void {
    if (this.#littered.size < LITTERED_MAX) this.#littered.add(temp);
  }

  /** Removes what is left over, now that the storage answers. */
  async #tidy(): Promise<void> {
    for (const temp of [...this.#littered]) {
      this.#littered.delete(temp);
      await this.#discard(temp);
    }
  }

  /** Removes a temporary file that a crash left behind. Those of current writes are younger. */
  async #unlinkLeftover(temp: string, now: number): Promise<void> {
    const facts = await this.#files.lstat(temp);
    if (facts && now - facts.modifiedAt > LEFTOVER_MS) await this.#files.unlink(temp);
  }

  /**
   * Writes a temporary file, and links it to its generation.
   * @returns the names in the directory afterwards, or undefined if this write has not created the generation
   */
  async #publish(
    directory: string,
    target: string,
    text: string,
    write: string,
  ): Promise<readonly string[] | undefined> {
    const { tree } = this.#o;
    const path = tree.at(directory);
    const temp = `${path}/.${write}.tmp`;
    const missing = await tree.missing(directory);
    const { results, failure } = await trySteps(this.#files, path, [
      ...missing.map((name): FileStep => ["mkdir", tree.at(name), DIRECTORY_MODE]),
      ["write", temp, new TextEncoder().encode(text), FILE_MODE],
      "written",
      ["link", temp, target, JUST_WRITTEN],
      ["unlink", temp, JUST_WRITTEN],
      "linked",
      ["names", path],
    ], this.#fault);
    if (failure === undefined) return results.at(-1) as string[];
    const { at, error } = failure;
    if (["mkdir", "linked", "names"].includes(at)) throw error;
    if (at === "unlink") this.#remember(temp);
    else {
      let isLinked: boolean;
      try {
        isLinked = at === "link" && await this.#isOf(target, write);
      } finally {
        await this.#discard(temp);
      }
      // ENOENT: the directory was removed in the meantime.
      const isLost = errnoCode(error) === "ENOENT" || at === "link" && errnoCode(error) === "EEXIST";
      if (!isLinked && isLost) return undefined;
      if (!isLinked) throw error;
    }
    await this.#fault("linked");
    return await this.#files.names(path);
  }

  /** Whether the file exists and was created by this write. */
  async #isOf(path: string, write: string): Promise<boolean> {
    const content = await this.#content(path);
    return content !== undefined && new TextDecoder().decode(content).includes(`"write":"${write}"`);
  }

  async #content(path: string): Promise<Uint8Array<ArrayBuffer> | undefined> {
    try {
      return await this.#files.read(path, this.#o.maxBytes ?? LIMIT_BYTES);
    } catch (error) {
      if (errnoCode(error) !== "EFBIG") throw error;
      throw new VirtxError(
        "conflict",
        msg`${mention.path(path)} is larger than any record; ${safe(BY_HAND)}`,
      );
    }
  }

  #parse(path: string, content: Uint8Array<ArrayBuffer>): Stored<T> {
    const record = parseIfJson(content);
    if (record === undefined) {
      throw new VirtxError("conflict", msg`${mention.path(path)} is not JSON; ${safe(BY_HAND)}`);
    }
    const format = z.object({ format: z.int() }).safeParse(record).data?.format;
    if (format !== undefined && format > FORMAT) {
      const message = msg`${
        mention.path(path)
      } is of format ${format}, and this virtxd knows ${FORMAT}; update it`;
      throw new VirtxError("conflict", message);
    }
    const result = this.#stored.safeParse(record);
    if (result.success) return result.data;
    const field = result.error.issues[0]?.path.join(".") || "it";
    throw new VirtxError(
      "conflict",
      msg`${mention.path(path)} cannot be understood (${field}); ${safe(BY_HAND)}`,
    );
  }

  #directory(key: string): string {
    if (!KEY.test(key)) throw new VirtxError("internal", `"${key}" is not a key`);
    return `${this.#o.directory}/${key}`;
  }

  get #files(): Files {
    return this.#o.tree.files;
  }
}

function lineageOf(generation: Generation<unknown> | undefined): readonly string[] {
  return generation ? [generation.write, ...generation.after ?? []] : [];
}

function generationsIn(names: readonly string[]): number[] {
  return names.flatMap((name) => GENERATION_NAME.exec(name)?.slice(1).map(Number) ?? []);
}

/** Advice for files that virtxd has not written. */
const BY_HAND = "it is left alone; remove it by hand if no host needs it";
