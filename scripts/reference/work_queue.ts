// SPDX-License-Identifier: GPL-2.0-or-later
import { NEXT_STEP_MS, RESERVATION_MS } from "../../lib/vm/queue/precedence.ts";
import { LOCK_TIMEOUT_MS } from "../../lib/vm/queue/queue.ts";
import { decide, HEAD_START_MS, type Origin, type WorkKind } from "../../lib/vm/queue/rules.ts";
import { page, table } from "./markdown.ts";

/** Undefined for a kind whose row would repeat another one, or is empty. */
const RUNNING: Readonly<Record<WorkKind, string | undefined>> = {
  change: "A change, start, stop or snapshot",
  cleanup: undefined,
  start: undefined,
  migrate: undefined,
  "disk-change": undefined,
  snapshot: undefined,
  merge: "A merge of snapshots",
  sparsify: "A sparsify",
  capture: "A replication cycle that collects few changes",
  staging: "A replication cycle that collects many changes",
  replication: undefined,
  "backup-job": undefined,
  "snapshot-job": undefined,
  backup: "A backup that needs libvirt's backup job",
  "backup-store": "A backup that no longer needs it",
  prune: "The deletion or fold of a backup",
  clone: "A clone, export or template of the running VM",
  "clone-store": "The same, once it has its temporary snapshot",
  stream: "The background copy of a live restore or import",
  migration: "A migration",
  workflow: undefined,
  shutdown: "A stop or restart that waits for the guest",
  restart: "The remaining steps of a restart",
  reader: "A reader of a snapshot",
  recovery: undefined,
  kill: undefined,
};

type Column = readonly [heading: string, kind: WorkKind];

const SCHEDULED: readonly Column[] = [
  ["Snapshot", "snapshot"],
  ["Backup", "backup"],
  ["Delete a backup", "prune"],
  ["Cycle", "capture"],
];
const REQUESTED: readonly Column[] = [
  ["Kill", "kill"],
  ["Stop, change", "change"],
  ["Start", "start"],
  ["Migrate", "migrate"],
  ["Change disks, delete", "disk-change"],
  ["Sparsify", "sparsify"],
  ["Clone", "clone"],
  ...SCHEDULED,
];

export function workQueuePage(): string {
  return page("The work queue", [
    "Each VM has one queue for all work on it. `virtx vm get`, `virtx operation list` and the VM's page in " +
    "the web UI say what is waiting, and for what. In the API, that is a VM's `waiting` and an operation's " +
    "`progress.waitsfor`.",
    [
      "- Requests, HA and autostart go before schedules, however long those have waited.",
      "- Schedules interrupt nothing, and wait without a timeout. So a long merge or sparsify ends.",
      "- Among schedules, the work that has waited longest goes first. Snapshots and replication cycles may " +
      `pass a backup that arrived up to ${HEAD_START_MS / 60_000} minutes before them.`,
      "- A scheduled backup does not begin while work that goes before it is waiting. A free VM is kept for " +
      `up to ${RESERVATION_MS / 1_000} s for scheduled work that still needs one of its job's workers.`,
      `- Scheduled backups and cycles leave ${
        NEXT_STEP_MS / 1_000
      } s for the next step of a request that has ` +
      "waited for the VM or copied its disks.",
      "- One backup job and one snapshot job work on a VM at a time, each including its retention.",
    ].join("\n"),
    "In the tables, a row is the work that runs, and a column the work that arrives. They show only " +
    "conflicts between the two: the VM's [state](refusals.md) may still rule the work out. A migrating VM, " +
    "for example, cannot be started or changed.",
    "A replication cycle first collects the changes, and then sends them. While it sends, only the next cycle " +
    "waits for it, and `virtx replica sync` interrupts a scheduled one.",
    "## Requests",
    verdicts(REQUESTED, "user"),
    [
      "- **runs:** it begins at once. A stop or kill also ends a backup that QEMU is copying.",
      `- **waits:** for up to ${LOCK_TIMEOUT_MS / 1_000} s, and then it fails with \`vm_busy\`.`,
      "- **busy:** it fails with `vm_busy` at once.",
      "- **refused:** it fails at once, even with `Prefer: wait-if-busy`.",
      "- **interrupts:** the running work is cancelled. A copy that hangs is [disowned](../storage/outages.md#if-another-pool-hangs) within 10 s. A merge starts over later. A dry run interrupts nothing.",
      "- **deadline:** the same, after the running work's `--deadline` (default: 1m).",
    ].join("\n"),
    "With `Prefer: wait-if-busy`, a request waits without a timeout where the table says busy, and wherever " +
    "it waits for background work. The web UI sends that header, as does the CLI without `--no-wait`.",
    "## Schedules",
    verdicts(SCHEDULED, "schedule"),
  ]);
}

function verdicts(columns: readonly Column[], origin: Origin): string {
  const rows = (Object.entries(RUNNING) as [WorkKind, string | undefined][]).flatMap(([running, title]) =>
    title === undefined ? [] : [[title, ...columns.map(([, kind]) => cell(running, kind, origin))]]
  );
  return table(["While this runs", ...columns.map(([heading]) => heading)], rows);
}

function cell(runningKind: WorkKind, kind: WorkKind, origin: Origin): string {
  const running = { kind: runningKind, origin: "user" } as const;
  const verdict = decide(running, { kind, origin });
  switch (verdict.action) {
    case "beside":
      return "runs";
    case "wait":
      return "waits";
    case "interrupt":
      return verdict.afterDeadline ? "deadline" : "interrupts";
    case "refuse":
      return decide(running, { kind, origin, waitsIfBusy: true }).action === "wait" ? "busy" : "refused";
  }
}
