// SPDX-License-Identifier: GPL-2.0-or-later
import { HEADERS } from "../http/headers.ts";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";

/*
 * What the network holds back arrives when nobody waits for it any more: TCP sends it again for minutes, even
 * after its sender has closed the connection. A change must not be carried out then. So a request between
 * hosts says until when it may arrive, on the clock of the host that it is for, or `?` if that clock is not
 * known.
 */

/** How long a change may take to arrive, in milliseconds. */
export const ARRIVAL_MS = 10_000;
/** How long an estimate of another host's clock is used. Clocks drift apart. */
const ESTIMATE_MS = 600_000;
/** Soon, since nothing was done. */
const RETRY_S = 1;

/** The format of a time: the name of the clock, and its milliseconds. */
const MOMENT = /^([0-9a-f]{8}):([0-9]{1,15})$/;

/** The name of this process's clock. It is monotonic and restarts with the process. */
const OWN = crypto.randomUUID().slice(0, 8);

/** The current time for other hosts. */
export function moment(now = performance.now()): string {
  return `${OWN}:${Math.trunc(now)}`;
}

/**
 * Refuses a request that took too long to arrive. A request without a time of this process's clock is
 * accepted: its sender does not know the clock yet, or is no host.
 * @throws VirtxError unavailable
 */
export function requireInTime(headers: Headers, now = performance.now()): void {
  const [, clock, ms] = MOMENT.exec(headers.get(HEADERS.arriveBy) ?? "") ?? [];
  if (clock !== OWN || now <= Number(ms)) return;
  throw new VirtxError(
    "unavailable",
    msg`The request was delayed by more than ${ARRIVAL_MS / 1000} s, and nothing was done; try again`,
    { retryAfterS: RETRY_S },
  );
}

interface Estimate {
  /** The clock's name, or undefined if the host sends no time. */
  readonly clock: string | undefined;
  /**
   * How far it is ahead of our clock. Since answers take time to arrive, the largest of several estimates is
   * the best.
   */
  readonly aheadMs: number;
  readonly madeAt: number;
}

/** Estimates the clocks of other hosts from their answers, by the origins of their URLs. */
export class PeerClocks {
  readonly #estimates = new Map<string, Estimate>();
  readonly #now: () => number;

  constructor(now: () => number = () => performance.now()) {
    this.#now = now;
  }

  /** Whether there is a recent estimate for the host, or it is known to send no time. */
  knows(origin: string): boolean {
    const estimate = this.#estimates.get(origin);
    return estimate !== undefined && !this.#isOld(estimate);
  }

  /** Updates the estimate from an answer. */
  learn(origin: string, headers: Headers): void {
    const [, clock, ms] = MOMENT.exec(headers.get(HEADERS.moment) ?? "") ?? [];
    const madeAt = this.#now();
    const estimate = { clock, aheadMs: Number(ms ?? 0) - madeAt, madeAt };
    const before = this.#estimates.get(origin);
    const isBetter = !before || before.clock !== clock || estimate.aheadMs > before.aheadMs ||
      this.#isOld(before);
    if (isBetter) this.#estimates.set(origin, estimate);
  }

  /** The latest time at which a request that is sent now may arrive, on the other host's clock. */
  arriveBy(origin: string): string {
    const { clock, aheadMs } = this.#estimates.get(origin) ?? {};
    if (clock === undefined || aheadMs === undefined) return "?";
    return `${clock}:${Math.trunc(this.#now() + aheadMs + ARRIVAL_MS)}`;
  }

  #isOld({ madeAt }: Estimate): boolean {
    return this.#now() - madeAt > ESTIMATE_MS;
  }
}
