// SPDX-License-Identifier: GPL-2.0-or-later
/** Decides what happens when work arrives for a VM on which other work runs. VmQueue has the state. */

/** The kinds of work that hold the VM's lock, so that only one of them runs at a time. */
const LOCKING_KINDS = [
  /** Whatever leaves the files of the disks alone, such as a stop. Also each step of the longer kinds. */
  "change",
  /** Records or undoes what other work has done. It must not fail, so it has no timeout. */
  "cleanup",
  /** The start of a VM that is off. */
  "start",
  /** The checks and the beginning of a migration. */
  "migrate",
  /** Adds, removes, moves or grows disks, or deletes the VM. */
  "disk-change",
  /** Takes, changes, deletes or reverts to a snapshot. Also other work on the disks' layers and bitmaps. */
  "snapshot",
  "merge",
  "sparsify",
  /** The step in which a replication cycle finds what has changed. */
  "capture",
] as const;

/** The kinds of work that take the lock only for single steps, or never. */
const LOCK_FREE_KINDS = [
  /** A backup while it needs libvirt's backup job, of which a guest has only one. */
  "backup",
  /** A backup that only reads and stores files to which no guest writes. */
  "backup-store",
  /** A clone, export or template of a running VM. */
  "clone",
  /** One that only reads from its temporary snapshot. */
  "clone-store",
  /** A replication cycle that copies many changes with libvirt's backup job. */
  "staging",
  /** Deletes or folds a backup. */
  "prune",
  /** A whole replication cycle, or a change of the VM's role. */
  "replication",
  /** A backup job's whole run on the VM, with its retention and folds. */
  "backup-job",
  /** The same for a snapshot job. */
  "snapshot-job",
  /** Fills the disks of a VM that was started before its data was copied. */
  "stream",
  "migration",
  /** An operation of several steps that has not stopped the guest. */
  "workflow",
  /** One that waits for the guest to shut down. */
  "shutdown",
  /** One that has stopped the guest, and has steps left. */
  "restart",
  /** Reads a snapshot, for a clone or for its files. */
  "reader",
  /** Finishes work on the disks that was interrupted. */
  "recovery",
  /** Ends the guest by force. */
  "kill",
] as const;

export type WorkKind = typeof LOCKING_KINDS[number] | typeof LOCK_FREE_KINDS[number];

/** The kinds that copy the disks without the lock. Layers and bitmaps must not change meanwhile. */
export const COPIES: readonly WorkKind[] = ["backup", "backup-store", "clone", "clone-store", "staging"];
/** Those of them that leave libvirt's backup job to a replication cycle. */
const WITHOUT_JOB: readonly WorkKind[] = ["backup-store", "clone-store"];

/** Retention judges all of a VM's backups or snapshots, so two jobs of one kind do not work on it at once. */
export const JOB_RUNS: readonly WorkKind[] = ["backup-job", "snapshot-job"];

/** Who asks: a request, virtxd itself (HA, autostart), or a schedule and other work that can wait. */
export type Origin = "user" | "system" | "schedule";

/** What the rules know of some work. */
export interface Work {
  readonly kind: WorkKind;
  readonly origin: Origin;
  /** Whether it would rather wait than be refused: `Prefer: wait-if-busy`. A schedule always would. */
  readonly waitsIfBusy?: boolean | undefined;
  readonly isDryRun?: boolean | undefined;
  /** Whether it only checks a later step. Like a dry run, it interrupts nothing. */
  readonly isCheck?: boolean | undefined;
  /** The ID of the one snapshot that it reads or deletes. */
  readonly snapshot?: string | undefined;
}

/** Why two pieces of work cannot run side by side. */
export type Reason = "lock" | "copy" | "stream" | "reader" | "migration" | "workflow" | "duplicate";

/** What the arriving work does about the running work. */
export type Verdict =
  | { readonly action: "beside" }
  | { readonly action: "refuse"; readonly reason: Reason }
  | { readonly action: "wait"; readonly reason: Reason; readonly hasTimeout: boolean }
  | {
    /** It asks the running work to end, and waits for that. */
    readonly action: "interrupt";
    readonly reason: Reason;
    readonly hasTimeout: boolean;
    /** Whether the running work first gets its `--deadline`. */
    readonly afterDeadline: boolean;
  };

const BESIDE: Verdict = { action: "beside" };
const LOCKING: ReadonlySet<WorkKind> = new Set(LOCKING_KINDS);
/** These need the lock for their first step, so they do not begin, and keep others out, before it is free. */
const BEGINS_WITH_LOCK: readonly WorkKind[] = ["backup", "clone", "recovery"];
/** These need disks that are complete, stay on this host, and are not being copied. */
const NEEDS_DISKS: readonly WorkKind[] = ["snapshot", "merge", "sparsify", "capture", ...COPIES];

export function holdsLock(kind: WorkKind): boolean {
  return LOCKING.has(kind);
}

/** A schedule never interrupts, so work is only repeated because somebody has asked for something else. */
export function decide(running: Work, arriving: Work): Verdict {
  if (holdsLock(running.kind)) return behindLock(running, arriving);
  const { kind, origin } = arriving;
  switch (running.kind) {
    case "backup":
    case "backup-store":
    case "clone":
    case "clone-store":
    case "staging":
      return behindCopy(running, arriving);
    case "stream":
      return NEEDS_DISKS.includes(kind) ? waitOrRefuse("stream", arriving) : BESIDE;
    case "migration":
      // Afterwards the VM is on another host, so there is nothing to wait for.
      return NEEDS_DISKS.includes(kind) ? { action: "refuse", reason: "migration" } : BESIDE;
    case "reader": {
      const isSameSnapshot = arriving.snapshot === undefined || arriving.snapshot === running.snapshot;
      return kind === "merge" && isSameSnapshot ? waitOrRefuse("reader", arriving) : BESIDE;
    }
    case "workflow":
    case "shutdown":
    case "restart":
      return behindWorkflow(running, arriving);
    case "replication":
      if (kind !== "replication") return BESIDE;
      return running.origin === "schedule" && origin !== "schedule"
        ? interrupt("duplicate")
        : wait("duplicate");
    case "backup-job":
    case "snapshot-job":
    case "recovery":
      return kind === running.kind ? wait("duplicate") : BESIDE;
    default:
      return BESIDE;
  }
}

function behindLock(running: Work, { kind, origin, waitsIfBusy, isDryRun, isCheck }: Work): Verdict {
  if (!holdsLock(kind) && !BEGINS_WITH_LOCK.includes(kind)) return BESIDE;
  if (origin === "schedule" || kind === "cleanup") return wait("lock");
  // Another request may hang, so not even wait-if-busy waits for that without a limit.
  const hasTimeout = !waitsIfBusy || isDryRun === true || running.origin === "user";
  const canStartOver = running.kind === "merge" || running.kind === "sparsify";
  return canStartOver && !isDryRun && !isCheck
    ? { action: "interrupt", reason: "lock", hasTimeout, afterDeadline: false }
    : { action: "wait", reason: "lock", hasTimeout };
}

function behindCopy(running: Work, arriving: Work): Verdict {
  const { kind, origin, isDryRun } = arriving;
  switch (kind) {
    case "start":
    case "migrate":
      if (origin === "schedule") {
        return kind === "start" ? wait("copy") : { action: "refuse", reason: "copy" };
      }
      return isDryRun ? BESIDE : interrupt("copy", kind === "migrate");
    case "capture":
    case "staging":
      return WITHOUT_JOB.includes(running.kind) ? BESIDE : waitOrRefuse("copy", arriving);
    case "backup-store":
    case "clone-store":
      return running.kind === "staging" ? BESIDE : waitOrRefuse("copy", arriving);
    case "prune":
      return running.kind === "backup" || running.kind === "backup-store"
        ? waitOrRefuse("copy", arriving)
        : BESIDE;
    case "disk-change":
    case "recovery":
      return waitOrRefuse("copy", arriving);
    default:
      return NEEDS_DISKS.includes(kind) ? waitOrRefuse("copy", arriving) : BESIDE;
  }
}

function behindWorkflow(running: Work, { kind, origin }: Work): Verdict {
  const refusal: Verdict = { action: "refuse", reason: "workflow" };
  // A guest may ignore the request to shut down, and then a restart by force has to get through.
  if (kind === "workflow") return running.kind === "shutdown" ? interrupt("workflow") : refusal;
  // The remaining steps could not be taken on another host.
  if (kind === "migrate") return running.kind === "workflow" ? BESIDE : refusal;
  // The next step would cancel the backup, or be refused because of it.
  return kind === "backup" && origin === "schedule" ? wait("workflow") : BESIDE;
}

/** The dry run of a request that would wait passes. */
function waitOrRefuse(reason: Reason, { origin, waitsIfBusy, isDryRun }: Work): Verdict {
  if (origin !== "schedule" && !waitsIfBusy) return { action: "refuse", reason };
  return isDryRun ? BESIDE : wait(reason);
}

function wait(reason: Reason): Verdict {
  return { action: "wait", reason, hasTimeout: false };
}

function interrupt(reason: Reason, afterDeadline = false): Verdict {
  return { action: "interrupt", reason, hasTimeout: false, afterDeadline };
}

/** How long short scheduled work goes before a backup that has waited longer. */
export const HEAD_START_MS = 300_000;

/** Work that waits, and when it began to, on a monotonic clock. */
export interface WaitingWork extends Work {
  readonly since: number;
  /** Whether it belongs to work that has begun. */
  readonly isStep: boolean;
}

/**
 * The order in which waiting work begins. Requests go before schedules, however long those have waited. Among
 * schedules, a backup ages: it goes before all that arrives more than {@link HEAD_START_MS} after it.
 */
export function byPriority(a: WaitingWork, b: WaitingWork): number {
  return Number(a.origin === "schedule") - Number(b.origin === "schedule") || rankOf(a) - rankOf(b);
}

function rankOf({ kind, origin, since, isStep }: WaitingWork): number {
  return origin === "schedule" && kind === "backup" && !isStep ? since + HEAD_START_MS : since;
}
