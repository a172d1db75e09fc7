// SPDX-License-Identifier: GPL-2.0-or-later
/** The only cells of the matrix that may be refused. The manual's table is generated from them. */
import { type Job, JOBS } from "./jobs.ts";
import { type Kind, KINDS } from "./kinds.ts";

interface Refusal {
  readonly job: Job;
  /** Default: all. */
  readonly kinds?: readonly Kind[];
  readonly state?: "running" | "stopped";
  /** What in QEMU, libvirt or the storage stands in the way. */
  readonly reason: string;
  readonly instead: string;
  readonly message: RegExp;
}

const REFUSALS: readonly Refusal[] = [
  {
    job: "Sparsify",
    state: "running",
    reason: "QEMU allows no second writer",
    instead: "`vm guest trim`",
    message: /running/,
  },
  {
    job: "Delete and undelete",
    state: "running",
    reason: "QEMU has the disks open",
    instead: "Stop it",
    message: /running/,
  },
  {
    job: "Switch over and back",
    kinds: ["raw", "RBD", "LVM"],
    reason: "QEMU stores dirty bitmaps only in qcow2",
    instead: "Move the disk to a .qcow2 file",
    message: /qcow2/,
  },
  {
    job: "Snapshot and revert",
    kinds: ["LVM"],
    reason: "LVM snapshots tie a volume to one host",
    instead: "Back it up, or move the disk",
    message: /no snapshots/,
  },
  {
    job: "Sparsify",
    kinds: ["LVM"],
    state: "stopped",
    reason: "LVM cannot share a thin pool between hosts",
    instead: "Move the disk",
    message: /skipped/,
  },
  {
    job: "Delete and undelete",
    kinds: ["LVM"],
    state: "stopped",
    reason: "LVM has no trash, so deleting needs `--now`",
    instead: "Delete the VM without `--storage`",
    message: /trash/,
  },
];

export function refusalOf(job: Job, kind: Kind | undefined, isRunning: boolean): Refusal | undefined {
  return REFUSALS.find((refusal) =>
    refusal.job === job &&
    (refusal.kinds?.some((one) => one === kind) ?? true) &&
    refusal.state !== (isRunning ? "stopped" : "running")
  );
}

export function refusalsPage(): string {
  const rows = REFUSALS.map(({ job, kinds = [], state, reason, instead }) =>
    `| ${job} | ${[kinds.join(", "), state].filter(Boolean).join("; ")} | ${reason} | ${instead} |`
  );
  const jobs = Object.keys(JOBS).map((job) => job.replace(/^./, (first) => first.toLowerCase()));
  return `# What works on which VM

<!-- Generated: run tests/unit/scripts/reference_test.ts with UPDATE_GOLDEN=1. -->

Each job works on each kind of VM, running or stopped, unless the table lists it.

- **Jobs:** ${jobs.join(", ")}.
- **Kinds:** ${Object.keys(KINDS).join(", ")}.

LUNs have [fewer features](../storage/overview.md). Otherwise, only these are refused:

| Job | VM | Reason | Instead |
| --- | --- | --- | --- |
${rows.join("\n")}

## What is tested

After each job, the tests compare every byte of the disks, and a marker in the UEFI variables and the TPM.

- **Before each release,** each job runs on one VM that is linked and has UEFI, a TPM, snapshots, HA and a
  replica. The VM runs, except for the jobs that need it stopped. Raw and adopted disks get a sample of jobs.
- **The long form of the tests** has each job for each kind, running and stopped, but no switchover for LVM.
- **No complete run is on record for RBD or LVM.** For these two kinds, the table states what the tests expect.
`;
}
