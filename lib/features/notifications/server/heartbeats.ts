// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../../diagnostics/defect.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { errorMessage } from "../../../model/error.ts";
import { inBackground } from "../../../std/background.ts";
import type { Timers } from "../../../std/timers.ts";
import type { NotifyTarget } from "../schema/targets.ts";

const RETRY_MS = 20_000;
/** A call that fails now and then is no problem. */
const FAILURES_MAX = 2;

interface HeartbeatsOptions {
  readonly call: (target: NotifyTarget) => Promise<void>;
  /** Reports why a target fails, or that it no longer does. */
  readonly report: (target: NotifyTarget, reason: string | undefined) => void;
  readonly timers: Pick<Timers, "now">;
  readonly log: Logger;
}

interface Heartbeat {
  target: NotifyTarget;
  calledAt: number;
  failures: number;
  call?: Promise<void> | undefined;
}

/** Calls the heartbeat targets. Every sender does, so the calls end only when no sender is left. */
export class Heartbeats implements AsyncDisposable {
  readonly #o: HeartbeatsOptions;
  readonly #byId = new Map<string, Heartbeat>();

  constructor(options: HeartbeatsOptions) {
    this.#o = options;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#byId.values().map(({ call }) => call));
  }

  /** Starts the calls that are due. @param targets none while this host cannot notify */
  step(targets: readonly NotifyTarget[]): void {
    const { report, timers } = this.#o;
    for (const [id, { target, call }] of this.#byId) {
      if (call || targets.some((other) => other.id === id)) continue;
      this.#byId.delete(id);
      report(target, undefined);
    }
    for (const target of targets) {
      const heartbeat = this.#byId.getOrInsert(target.id, { target, calledAt: -Infinity, failures: 0 });
      heartbeat.target = target;
      const intervalMs = Math.min(
        1_000 * (target.heartbeat ?? 0),
        heartbeat.failures > 0 ? RETRY_MS : Infinity,
      );
      if (heartbeat.call || timers.now() - heartbeat.calledAt < intervalMs) continue;
      heartbeat.calledAt = timers.now();
      inBackground(heartbeat.call = this.#call(heartbeat).finally(() => heartbeat.call = undefined));
    }
  }

  async #call(heartbeat: Heartbeat): Promise<void> {
    const { call, report, log } = this.#o;
    const { target } = heartbeat;
    try {
      await call(target);
      heartbeat.failures = 0;
      report(target, undefined);
    } catch (error) {
      if (heartbeat.failures === 0) {
        logFailure(log, "warn", "cannot send a heartbeat", error, { target: target.name });
      }
      if (++heartbeat.failures > FAILURES_MAX) report(target, errorMessage(error));
    }
  }
}
