// SPDX-License-Identifier: GPL-2.0-or-later
import { readIfAny } from "../../posix/read_if_any.ts";
import type { Clock } from "../../std/clock.ts";
import { VirtxError } from "../../model/error.ts";
import { isBelievable } from "../../wire/stamp.ts";

/**
 * Stores the last epoch of this host, so that each start gets a greater one even if the clock went back. If
 * the file is lost in a reboot, the other hosts remember the epoch (see ClusterOptions.onEpoch).
 */
export class EpochFile {
  readonly #path: string;
  readonly #clock: Clock;

  /** @param path a file that virtxd may replace, in an existing directory */
  constructor(path: string, clock: Clock) {
    this.#path = path;
    this.#clock = clock;
  }

  /**
   * Returns the epoch for this start. A stored epoch that is too far in the future is ignored.
   * @throws VirtxError `unavailable` if it cannot be stored
   */
  async next(): Promise<number> {
    const now = Math.max(1, this.#clock());
    const last = await this.#last();
    const epoch = isBelievable(last, now) ? Math.max(now, last + 1) : now;
    await this.remember(epoch);
    return epoch;
  }

  /** @throws VirtxError `unavailable` */
  async remember(epoch: number): Promise<void> {
    const temporary = `${this.#path}.new`;
    try {
      await Deno.writeTextFile(temporary, `${epoch}\n`);
      await Deno.rename(temporary, this.#path);
    } catch (cause) {
      throw new VirtxError("unavailable", `Cannot remember this host's epoch in ${this.#path}`, { cause });
    }
  }

  /** A crash can truncate the file. Then the epoch depends on the clock and on what other hosts remember. */
  async #last(): Promise<number> {
    try {
      const epoch = Number(await readIfAny(this.#path));
      return Number.isSafeInteger(epoch) && epoch > 0 ? epoch : 0;
    } catch (cause) {
      throw new VirtxError("unavailable", `Cannot read this host's last epoch from ${this.#path}`, { cause });
    }
  }
}
