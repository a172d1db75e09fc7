// SPDX-License-Identifier: GPL-2.0-or-later
/** The guests of restore drills. They are known by their UUIDs, and are not VMs of the cluster. */
import type { BackupTest } from "../api.gen.ts";
import { VirtxError } from "../error.ts";
import { msg } from "../message.ts";

const PREFIX = "d2111000-d211-4000-";

export function newDrillUuid(): string {
  return PREFIX + crypto.randomUUID().slice(PREFIX.length);
}

export function isDrill(uuid: string): boolean {
  return uuid.startsWith(PREFIX);
}

export function drillFailure(backup: string, { reason }: BackupTest): VirtxError {
  return new VirtxError("conflict", msg`Backup ${backup} failed its test: ${reason}`);
}

/** "passed" or "failed" with the time, or "never". */
export function drillOutcome(
  drill: Pick<BackupTest, "time" | "passed"> | undefined,
  timeText: (time: number) => string,
): string {
  return drill?.time ? `${drill.passed ? "passed" : "failed"} ${timeText(drill.time)}` : "never";
}
