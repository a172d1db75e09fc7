// SPDX-License-Identifier: GPL-2.0-or-later
import type { MessageLike } from "../../../model/message.ts";
import type { OperationObject } from "../../../model/operation.ts";
import type { BackupRule } from "../../../model/storage/backup.ts";
import type { StoredJob } from "../schema/jobs.ts";
import type { OperationControl } from "../../../vm/operations/operation_handle.ts";
import type { RunOutcome } from "../schema/job_runs.ts";

/** Why a VM is backed up regularly: by its own schedule, or by a job. */
export interface BackupPlan {
  readonly vm: string;
  readonly rule: BackupRule | StoredJob;
}

/** What the scheduler knows about the backups of a plan. Times are UTC milliseconds; 0 is never. */
export interface PlanStatus extends BackupPlan {
  /** When the next backup is due. It stays in the past until one succeeds. */
  readonly due?: number | undefined;
  /** The latest backup in its pool without known damage. */
  readonly good?: number | undefined;
  /** The latest backup of the job that its target has. */
  readonly uploaded?: number | undefined;
  /** 1 if there is a later one. */
  readonly behind?: number | undefined;
  /** A backup that is due waits for a slot of `maxhosts`, for other backups or for its VM, or it runs. */
  readonly stage?: "slot" | "queue" | "vm" | "running" | undefined;
  /** What its VM is busy with, or what has interrupted its last attempt. */
  readonly obstacle?: MessageLike | undefined;
  /** What has become of a job's run that was requested at this time. */
  readonly run?: { readonly requested: number; readonly outcome: RunOutcome } | undefined;
}

/** How often the backups of a VM are verified, or booted. */
export interface CheckRule {
  readonly everyMs: number;
  /** In a vault, which has no such VM: the VM and its source in words. */
  readonly label?: string;
}

export function jobOf({ rule }: BackupPlan): StoredJob | undefined {
  return "schedule" in rule ? rule : undefined;
}

/** Identifies a plan. */
export function keyOf(plan: BackupPlan): string {
  return `${plan.vm} ${jobOf(plan)?.name ?? ""}`.trim();
}

/** Carries work out as an operation that people can see and cancel. */
export type Track = (
  op:
    | "VmBackup"
    | "BackupUpload"
    | "BackupTargetCheck"
    | "BackupVerify"
    | "BackupTest"
    | "BackupFold"
    | "VaultPull",
  vm: string,
  work: (control: OperationControl) => Promise<unknown>,
  objects?: readonly OperationObject[],
) => Promise<unknown>;
