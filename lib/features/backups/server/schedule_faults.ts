// SPDX-License-Identifier: GPL-2.0-or-later
/** The problems of scheduled work on a VM's backups: that it has failed, or is late. */
import { logFailure } from "../../../diagnostics/defect.ts";
import type { Fault } from "../../../diagnostics/health.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { errorDetail } from "../../../model/error.ts";
import { type Message, type MessageLike, msg, safe } from "../../../model/message.ts";
import { timeText } from "../../../scheduler/jobs/timing.ts";

export interface ScheduledWork {
  readonly kind: "backup" | "upload" | "verification" | "drill" | "fold";
  readonly vm: string;
  readonly job?: string | undefined;
  /** See CheckRule. */
  readonly label?: string | undefined;
}

/** Logs it, too. */
export function failureOf(work: ScheduledWork, error: unknown, log: Logger): Fault {
  const { kind, vm, job } = work;
  logFailure(log, "warn", `a scheduled ${kind} has failed`, error, { vm, job });
  const code = kind === "upload" ? "backup_upload_failed" : "backup_failed";
  return faultOf(work, code, msg`${described(work)} has failed: ${errorDetail(error)}`);
}

/** @param due UTC milliseconds */
export function latenessOf(work: ScheduledWork, due: number, why: MessageLike | undefined): Fault {
  const reason = msg`${described(work)} was due at ${safe(timeText(due))}${why ? msg`; ${why}` : ""}`;
  return faultOf(work, "backup_late", reason);
}

function described({ kind, job, label }: ScheduledWork): Message {
  return msg`a scheduled ${safe(kind)}${job ? msg` of job "${job}"` : label ? msg` of ${label}` : ""}`;
}

function faultOf({ vm, job }: ScheduledWork, code: Fault["code"], reason: Message): Fault {
  return { code, subject: `vm:${vm}`, ...job && { objects: [`backup-jobs/${job}`] }, reason };
}
