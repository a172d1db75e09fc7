// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Logger } from "../diagnostics/log.ts";
import { errorMessage } from "../model/error.ts";
import { replacePrivateFile } from "../posix/private_file.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { inBackground } from "../std/background.ts";
import { parseIfJson } from "../std/json.ts";

/** How long a new number may wait until it is written. A crash of the machine loses only those. */
const SAVE_MS = 60_000;
/**
 * Far more records than a cluster has. Beyond it, the records that were seen least recently are forgotten.
 */
const NUMBERS_MAX = 20_000;

const Stored = z.object({ format: z.literal(1), numbers: z.record(z.string(), z.int().min(1)) });

/**
 * The highest number of each signed record that this host has seen, in a local file. So it notices if
 * somebody puts an older record back on the shared storage.
 */
export class SeenNumbers implements AsyncDisposable {
  readonly #path: string;
  readonly #log: Logger;
  readonly #numbers: Map<string, number>;
  #isKept: boolean;
  #timer: ReturnType<typeof setTimeout> | undefined;
  #saving: Promise<void> = Promise.resolve();

  private constructor(path: string, log: Logger, numbers: Readonly<Record<string, number>> | undefined) {
    this.#path = path;
    this.#log = log;
    this.#numbers = new Map(Object.entries(numbers ?? {}));
    this.#isKept = numbers !== undefined;
  }

  /**
   * @param path of the file; its directory is created if needed
   * @throws the errors of Deno's file functions, unless the file is missing
   */
  static async open(path: string, log: Logger): Promise<SeenNumbers> {
    const text = await readIfAny(path);
    if (text === undefined) return new SeenNumbers(path, log, undefined);
    const stored = Stored.safeParse(parseIfJson(text)).data;
    if (stored === undefined) log.warn("cannot use the stored numbers of signed records", { file: path });
    return new SeenNumbers(path, log, stored?.numbers ?? {});
  }

  /**
   * Whether the numbers are in the file. When a virtxd that signs records starts for the first time, the file
   * does not exist until {@link keep} is called.
   */
  get isKept(): boolean {
    return this.#isKept;
  }

  /** Begins to keep the numbers in the file. */
  keep(): void {
    if (this.#isKept) return;
    this.#isKept = true;
    this.#saveLater();
  }

  /** Writes what is not written yet. */
  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#timer !== undefined) this.#save();
    await this.#saving;
  }

  /** The highest number of a record, or 0 if this host has seen none. */
  of(name: string): number {
    return this.#numbers.get(name) ?? 0;
  }

  /** Remembers a number, unless a higher one is known. */
  note(name: string, number: number): void {
    if (number <= this.of(name)) return;
    this.#numbers.delete(name); // so that it is the last one to be forgotten
    this.#numbers.set(name, number);
    const [oldest] = this.#numbers.keys();
    if (this.#numbers.size > NUMBERS_MAX && oldest !== undefined) this.#numbers.delete(oldest);
    this.#saveLater();
  }

  #saveLater(): void {
    if (this.#isKept) this.#timer ??= setTimeout(() => this.#save(), SAVE_MS);
  }

  #save(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#saving = this.#saving.then(() => this.#write());
    inBackground(this.#saving);
  }

  async #write(): Promise<void> {
    const text = JSON.stringify({ format: 1, numbers: Object.fromEntries(this.#numbers) }) + "\n";
    try {
      await replacePrivateFile(this.#path, text);
    } catch (error) {
      this.#log.warn("cannot store the numbers of signed records", { reason: errorMessage(error) });
    }
  }
}
