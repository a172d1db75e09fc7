// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { parseIfJson } from "../std/json.ts";

/** Since when guests are paused by I/O errors, in a local file. It keeps that over a restart of virtxd. */
export class PauseTimes {
  readonly #path: string;
  readonly #log: Logger;

  /** @param path a file that is gone after the next boot, like the guests */
  constructor(path: string, log: Logger) {
    this.#path = path;
    this.#log = log;
  }

  /** UTC milliseconds by UUID. Empty if the file is missing or damaged. */
  async read(): Promise<ReadonlyMap<string, number>> {
    const stored = parseIfJson(await readIfAny(this.#path).catch(() => undefined) ?? "");
    return new Map(Object.entries(stored ?? {}).filter(([, since]) => Number.isSafeInteger(since)));
  }

  /** Failures are only logged. Calls must not overlap. */
  async write(times: ReadonlyMap<string, number>): Promise<void> {
    try {
      await Deno.writeTextFile(`${this.#path}.new`, JSON.stringify(Object.fromEntries(times)));
      await Deno.rename(`${this.#path}.new`, this.#path);
    } catch (error) {
      logFailure(this.#log, "debug", "cannot store since when guests are paused", error);
    }
  }
}
