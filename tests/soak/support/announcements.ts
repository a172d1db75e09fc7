// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks that a site hears of a fault in time, and of its end. */
import type { ClusterProblem } from "../../../lib/model/api.gen.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { Journal } from "./journal.ts";
import type { Notice, SiteName } from "./receivers.ts";
import { MACHINE_PROBLEMS, type Scene } from "./scene.ts";

/** From the listing of a problem to its notification. */
const ANNOUNCEMENT_MS = 60_000;
/** For a site to detect a fault, or its end. That may take a job's next run. */
const DETECTION_MS = 150_000;
const POLL_MS = 2_000;

/** One cause of a problem. */
export interface Expected {
  readonly site: SiteName;
  readonly code: string;
  /** Matches the subject and the reason. */
  readonly text: RegExp;
  /** Whether it is only notified, and neither listed nor resolved. */
  readonly isEvent?: boolean;
  /** What its detection, and the notification of its end, may take beyond the usual time. */
  readonly detectionDelayMs?: number;
  readonly endDelayMs?: number;
}

export class Announcements {
  constructor(private readonly scene: Scene, private readonly journal: Journal) {}

  /**
   * Waits until the site lists a cause, and then until both of its receivers know.
   * @param since when the fault began
   */
  async started(expected: Expected, since: number): Promise<void> {
    const { site, code, text, isEvent, detectionDelayMs = 0 } = expected;
    const isListed = async (): Promise<boolean> =>
      (await this.#problems(site)).some((problem) =>
        problem.code === code && text.test(`${problem.subject.name}: ${problem.reason}`)
      );
    const detectionMs = DETECTION_MS + detectionDelayMs;
    if (!isEvent && !await comesTrue(isListed, detectionMs)) {
      return this.journal.violation(`site ${site} has not detected ${code} ${text}`);
    }
    await this.#received(expected, "start", since, ANNOUNCEMENT_MS + (isEvent ? detectionMs : 0));
  }

  /** Waits until both receivers know that a cause is over. @param since when the fault began */
  async ended(expected: Expected, since: number): Promise<void> {
    await this.#received(expected, "end", since, DETECTION_MS + (expected.endDelayMs ?? 0));
  }

  /** Waits until the sites list no problem. The long job's next run is too far off to wait for. */
  async recovered(timeoutMs: number): Promise<void> {
    let open: readonly ClusterProblem[] = [];
    const isWell = async (): Promise<boolean> => {
      const all = [...await this.#problems("a"), ...await this.#problems("b")];
      open = all.filter(({ objects }) => objects?.join() !== "backup-jobs/long");
      return open.length === 0;
    };
    if (await comesTrue(isWell, timeoutMs)) return;
    for (const { code, subject, reason } of open) {
      this.journal.violation(`${code} of ${subject.name} outlasts its fault: ${reason}`);
    }
  }

  /** Waits until the end of every problem has been notified. */
  async allResolved(): Promise<void> {
    const { unresolved } = this.scene.inbox;
    if (await comesTrue(() => unresolved.size === 0, DETECTION_MS)) return;
    for (const problem of unresolved.values()) {
      this.journal.violation(`the end of ${problem} was never notified`);
    }
  }

  async #received(
    expected: Expected,
    phase: "start" | "end",
    since: number,
    timeoutMs: number,
  ): Promise<void> {
    const { site, code, text } = expected;
    const matches = (notice: Notice): boolean =>
      notice.arrived >= since && notice.site === site && notice.code === code &&
      (notice.type === "end") === (phase === "end") && text.test(notice.text);
    const missing = (): readonly string[] =>
      ["mail", "webhook"].filter((channel) =>
        !this.scene.inbox.notices().some((notice) => notice.channel === channel && matches(notice))
      );
    if (await comesTrue(() => missing().length === 0, timeoutMs)) return;
    this.journal.violation(
      `site ${site} has not notified the ${phase} of ${code} ${text} by ${missing().join(" or ")} ` +
        `within ${timeoutMs / 1_000} s`,
    );
  }

  async #problems(site: SiteName): Promise<readonly ClusterProblem[]> {
    const all = await this.scene.list<ClusterProblem>(site, "/problems");
    return all.filter(({ code, severity }) => severity !== "info" && !MACHINE_PROBLEMS.includes(code));
  }
}

/** Like `until`, for a caller that goes on after a timeout. An error counts as "not yet". */
export async function comesTrue(ask: () => boolean | Promise<boolean>, timeoutMs: number): Promise<boolean> {
  const attempt = async (): Promise<true | undefined> =>
    await Promise.try(ask).catch(() => false) || undefined;
  return await until("a condition", attempt, timeoutMs, POLL_MS).catch(() => false);
}
