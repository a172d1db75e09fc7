// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import { VirtxError } from "../model/error.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { Job } from "../std/regularly.ts";
import type { CheckDepth } from "../storage/drivers/driver.ts";
import type { Mounted, StorageMount } from "../storage/mount.ts";

/** The delay after a failed attempt. */
const RETRY_MS = 5_000;
const CAUSE = "recovery";
const REASON = "changes that the previous virtxd left unfinished are not recovered yet";

/**
 * Settles what the previous virtxd left unfinished on the storage: during the start, or once the storage is
 * available. Until then, changes on the storage are refused.
 */
export class Recovery implements Mounted, Disposable {
  readonly #mount: StorageMount;
  readonly #health: Health;
  readonly #log: Logger;
  #done = false;
  #retries: Job | undefined;

  constructor(mount: StorageMount, health: Health, log: Logger) {
    this.#mount = mount;
    this.#health = health;
    this.#log = log;
  }

  [Symbol.dispose](): void {
    this.#retries?.[Symbol.dispose]();
  }

  get id(): string | undefined {
    return this.#mount.id;
  }

  async check(depth?: CheckDepth): Promise<VirtxError | undefined> {
    const refusal = await this.#mount.check(depth);
    if (refusal || this.#done) return refusal;
    return new VirtxError("starting", REASON, { retryAfterS: RETRY_MS / 1_000 });
  }

  /**
   * Settles now, or when the storage is available. An error in the first case aborts the start.
   * @param settle must be repeatable after a failure
   */
  async begin(settle: () => Promise<void>): Promise<void> {
    if (await this.#mount.check() === undefined) {
      await settle();
      this.#done = true;
      return;
    }
    this.#health.report(CAUSE, {
      code: "storage_unavailable",
      subject: "pool:/vms",
      cause: "storage",
      reason: REASON,
      blocking: true,
    });
    this.#retries = new Job(async () => {
      if (this.#done) return true;
      if (await this.#mount.check() !== undefined) return false;
      await settle();
      this.#done = true;
      this.#health.clear(CAUSE);
      return true;
    }, {
      backoff: { firstMs: RETRY_MS, maxMs: RETRY_MS },
      onFailure: (error) => logFailure(this.#log, "warn", "cannot recover unfinished changes yet", error),
    }).runIn(RETRY_MS); // the end of a hang is no return of the mount
    this.#mount.onReturn(() => this.#retries?.run());
  }
}
