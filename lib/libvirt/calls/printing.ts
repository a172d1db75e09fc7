// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../std/delay.ts";
import { hasFeature } from "../../model/engine_features.ts";
import { ignoring } from "../../model/error.ts";
import { ControlState, DomainState, PausedReason, RunningReason } from "../bindings/constants.ts";
import type { Domain, StateReason } from "../bindings/domain.ts";

/** A healthy QEMU responds to libvirt within this time, in ms. */
const MOMENT_MS = 500;
/** The pause between two looks at a busy domain. */
const PAUSE_MS = 100;
/** If every job that is seen during this time is younger than it, the first of them has ended. */
const SHORT_JOB_MS = 300;

/** Why libvirt cannot print a domain at the moment, for messages. */
export interface Occupation {
  readonly reason: string;
  /** Whether it takes longer than a moment. */
  readonly lasts: boolean;
  /** For how long the job or the call to QEMU has run, in ms. */
  readonly ageMs?: number;
}

/** Whether this libvirt only prints a domain when no other job runs on it. */
export function printsUnderJob({ driver, version }: { driver: string; version: number }): boolean {
  return driver === "QEMU" && hasFeature("libvirt_xml_under_job", version);
}

/**
 * Prints the domain, or returns the reason why libvirt would make the caller wait. In that case libvirt is
 * not asked.
 *
 * A domain that other programs query without a pause is never idle, but each of their jobs is short. So the
 * call queues behind them once they have kept following each other for a moment.
 * @param patienceMs how long to wait for a busy domain
 */
export async function printUnlessOccupied(
  domain: Domain,
  print: (domain: Domain) => Promise<string>,
  patienceMs: number = MOMENT_MS,
): Promise<string | Occupation> {
  const began = performance.now();
  /** Since when only short jobs have been seen. */
  let shortJobsSince: number | undefined;
  for (;;) {
    const asked = performance.now();
    const occupation = await occupationOf(domain, patienceMs);
    if (occupation === undefined) return await print(domain);
    if (occupation.lasts) return occupation;
    const now = performance.now();
    const isShort = occupation.ageMs !== undefined && occupation.ageMs < SHORT_JOB_MS;
    shortJobsSince = isShort ? shortJobsSince ?? now : undefined;
    if (shortJobsSince !== undefined && asked - shortJobsSince >= SHORT_JOB_MS) return await print(domain);
    if (now - began >= patienceMs) return occupation;
    await delay(PAUSE_MS);
  }
}

/** Whether a domain in this state is being migrated to this host and still exists on the source. */
export function isArriving({ state, reason }: StateReason): boolean {
  if (state === DomainState.paused) return reason === PausedReason.migration;
  return state === DomainState.running &&
    (reason === RunningReason.postcopy || reason === RunningReason.postcopyFailed);
}

async function occupationOf(domain: Domain, patienceMs: number): Promise<Occupation | undefined> {
  const told = await domain.state();
  if (told.state === DomainState.shutoff) return undefined;
  if (isArriving(told)) return { reason: "it is arriving from another host", lasts: true };
  if (told.state === DomainState.paused && told.reason === PausedReason.startingUp) {
    return { reason: "it is starting", lasts: true };
  }
  const control = await domain.control().catch(ignoring("refused")); // it may have ended meanwhile
  switch (control?.state) {
    case ControlState.job:
      return { reason: "libvirt is busy with it", lasts: false, ageMs: control.ms };
    case ControlState.occupied: {
      const seconds = Math.round(control.ms / 1000);
      return {
        reason: `its QEMU has not answered libvirt for ${seconds} s`,
        lasts: control.ms >= patienceMs,
        ageMs: control.ms,
      };
    }
    default:
      return undefined;
  }
}
