// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../model/error.ts";
import { delay } from "../../../std/delay.ts";
import { DiskContent, type GuestReport, lastReport, type Quarter } from "../model/guest.ts";
import type { TestApi } from "./api.ts";
import { WrongData } from "./results.ts";

const ANSWER_MS = 90_000;
const POLL_MS = 100;
const POLL_MAX_MS = 1_000;

/** Drives a test guest by its keyboard, and compares what it reads with what it must have written. */
export class Guest {
  content: DiskContent = new DiskContent();
  #last: GuestReport | undefined;

  constructor(
    private readonly api: Pick<TestApi, "call" | "serialLog" | "cancelled">,
    readonly uuid: string,
  ) {}

  /** Waits for a new boot. */
  async booted(): Promise<void> {
    const before = this.#last?.boot;
    await this.#report("has not booted", ({ boot }) => boot !== before);
  }

  /** Overwrites the data from a quarter on, and reads all of it back. */
  async write(from: Quarter): Promise<void> {
    this.content = this.content.written(from, await this.#press(`${from}`));
    this.requireContent(this.content, "right after writing it");
  }

  /** Compares what the guest has read last. */
  requireContent(content: DiskContent, when: string): void {
    if (this.#last?.checksum !== content.checksum) throw new WrongData(when);
    this.content = content;
  }

  async read(): Promise<void> {
    await this.#press("r");
  }

  async #press(key: string): Promise<GuestReport> {
    const before = this.#last;
    await this.api.call("POST /vms/{uuid}/runstate/keys", { uuid: this.uuid, body: { keys: [key] } });
    const report = await this.#report(
      "has not answered",
      ({ boot, keys }) => boot !== before?.boot || keys > before.keys,
    );
    if (report.boot !== before?.boot) {
      throw new VirtxError("conflict", "The guest has restarted unexpectedly");
    }
    return report;
  }

  async #report(failure: string, isNew: (report: GuestReport) => boolean): Promise<GuestReport> {
    const deadline = performance.now() + ANSWER_MS;
    for (let ms = POLL_MS; performance.now() < deadline; ms = Math.min(1.5 * ms, POLL_MAX_MS)) {
      await delay(ms, this.api.cancelled);
      const report = lastReport(await this.api.serialLog(this.uuid));
      if (report && isNew(report)) return this.#last = report;
    }
    const { paused } = await this.api.call("GET /storage");
    const why = paused.find(({ vm }) => vm === this.uuid)?.why;
    throw new VirtxError(
      "timeout",
      `The guest ${failure} within ${ANSWER_MS / 1_000} s${why ? `: ${why}` : ""}`,
    );
  }
}
