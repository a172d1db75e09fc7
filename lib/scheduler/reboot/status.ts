// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fault } from "../../diagnostics/health.ts";
import type { RollingReboot } from "../../wire/rolling_reboot.ts";

/** For how long a failure is a problem, unless somebody dismisses it. */
const PROBLEM_MS = 86_400_000;

/** A rolling reboot as it stands now. One whose coordinator is gone has failed unrecorded. */
export function asOf(reboot: RollingReboot, now: number): RollingReboot {
  if (reboot.state !== "running" || now <= reboot.expires) return reboot;
  const problem = "it has made no progress in time, and the host that carries it out may be down";
  return { ...reboot, state: "failed", problem, ended: reboot.expires };
}

/** The problem of a rolling reboot that has failed, whose user may not have been watching. */
export function faultOf(stored: RollingReboot, now: number): Fault | undefined {
  const { state, problem, ended } = asOf(stored, now);
  if (state !== "failed" || now - ended > PROBLEM_MS) return undefined;
  return { code: "reboot_failed", subject: "cluster", reason: `the rolling reboot has stopped: ${problem}` };
}
