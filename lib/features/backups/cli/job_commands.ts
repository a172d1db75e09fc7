// SPDX-License-Identifier: GPL-2.0-or-later
import type { Argument, Command, Flag } from "../../../cli/core/command.ts";
import { ACCEPT_UNPROTECTED_FLAG, WAIT_FLAGS, YES_FLAG } from "../../../cli/commands/common.ts";
import { COVERAGE_FLAGS, ENABLE_FLAGS, JOB, retentionFlags } from "../../../cli/commands/jobs.ts";

const TARGET: Argument = { name: "target", summary: "The name of the target", kind: "word" };
const VM: Argument = { name: "vm", summary: "Its full name or UUID in the target", kind: "word" };
const BACKUP: Argument = {
  name: "backup",
  summary: "The backup name (default: the latest)",
  kind: "word",
  optional: true,
};
const POOL: Flag = {
  name: "pool",
  value: "<pool>",
  kind: "storage",
  summary: "The file pool (default: /vms)",
};

const WRITER: Flag = {
  name: "writer",
  value: "<cluster>",
  summary: "Only backups of this writer, as backup target backups shows it",
};

const AS_OF: Flag = {
  name: "as-of",
  value: "<time>",
  summary: "Read an S3 bucket as it was then (UTC): 2027-01-31T14:30. Needs rclone",
};

const RETENTION = retentionFlags("backup");

const TARGET_SETTINGS: readonly Flag[] = [
  ...RETENTION,
  { name: "bandwidth", value: "<size>", summary: "Upload limit per second and host; 0: unlimited" },
  { name: "verify-days", value: "<n>", summary: "Read all data back within n days (default: 30); 0: never" },
  { name: "append-only", summary: "Never delete or prune there" },
  { name: "no-append-only", summary: "Allow that again" },
  {
    name: "lock",
    value: "<days>",
    summary: "Keep backups under S3 Object Lock for so long: 30d; 0: no longer",
  },
];

const job = (name: "set" | "list" | "uncovered" | "remove"): Command["load"] => async () => ({
  run: (await import("./backup_job.ts"))[name],
});
const target = (name: "add" | "set" | "list" | "remove" | "check"): Command["load"] => async () => ({
  run: (await import("./backup_target.ts"))[name],
});
const offsite =
  (name: "list" | "adopt" | "forget" | "upload" | "fetchBackups"): Command["load"] => async () => ({
    run: (await import("./backup_offsite.ts"))[name],
  });

/** Backup jobs, and off-site targets. */
export const BACKUP_JOB_COMMANDS: readonly Command[] = [
  {
    path: ["backup", "job", "set"],
    derives: { verbs: ["create", "update", "get"], what: "backup job", missing: "not_found" },
    summary: "Create or change a backup job",
    description:
      "A new job needs --schedule, and --vm, --all or --selector. The last two also cover future VMs." +
      " Without a --keep " +
      "flag it keeps the last 7 backups. Omitted flags keep their values.",
    arguments: [JOB],
    flags: [
      ...COVERAGE_FLAGS,
      { ...POOL, summary: "The file pool (default: the only one for backups)" },
      { name: "target", value: "<target>", summary: "Upload each backup to this target; or none" },
      ...RETENTION,
      { name: "bandwidth", value: "<size>", summary: "Limit per second and backup; 0: unlimited" },
      { name: "parallel", value: "<n>", summary: "Backups at a time on each host (default: 1)" },
      { name: "max-hosts", value: "<n>", summary: "Hosts that run it at a time; 0: all" },
      { name: "compress", summary: "Compress its backups with zstd" },
      { name: "no-compress", summary: "Store them as they are (default)" },
      {
        name: "full-every",
        value: "<n>",
        summary: "Make every nth backup a full one; 0: only the first (default)",
      },
      {
        name: "test-days",
        value: "<n>",
        summary: "Boot each VM's latest backup in a drill every n days; 0: never (default)",
      },
      { name: "allow-stall", summary: "Run without staging space; a hung pool then stalls the guest" },
      { name: "no-allow-stall", summary: "Fail instead (default)" },
      ...ENABLE_FLAGS,
      ACCEPT_UNPROTECTED_FLAG,
    ],
    examples: [{
      command: "virtx backup job set nightly --all --schedule 02:30 --keep-daily 7 --pool /vms",
      summary: "Every night",
    }],
    load: job("set"),
  },
  {
    path: ["backup", "job", "list"],
    summary: "List the backup jobs",
    examples: [{ command: "virtx backup job list", summary: "With their next runs" }],
    load: job("list"),
  },
  {
    path: ["backup", "job", "uncovered"],
    summary: "List the VMs that no job or schedule backs up",
    examples: [{ command: "virtx backup job uncovered", summary: "Disabled jobs do not count" }],
    load: job("uncovered"),
  },
  {
    path: ["backup", "job", "run"],
    summary: "Request an extra run of a job",
    description: "Hosts start it within 30 seconds. virtx operation list shows the backups.",
    arguments: [JOB],
    flags: [{ name: "wait", summary: "Start at once, and report each VM; exit code 1 if one fails" }],
    examples: [{ command: "virtx backup job run nightly", summary: "Without waiting for the night" }],
    load: () => import("./job_run.ts"),
  },
  {
    path: ["backup", "job", "delete"],
    summary: "Delete a job, and keep its backups",
    arguments: [JOB],
    examples: [{ command: "virtx backup job delete nightly", summary: "Its backups are no longer pruned" }],
    load: job("remove"),
  },
  {
    path: ["backup", "target", "add"],
    summary: "Add a restic repository as an off-site target",
    description:
      "Creates the repository unless it exists. Asks for its password, or reads it from standard input. " +
      "Keep a copy outside the cluster: nothing can be restored without it. Repeat the command to replace " +
      "the credentials. Without a --keep flag, all backups are kept. Every host needs restic.",
    arguments: [TARGET, {
      name: "url",
      summary: "s3:https://host/bucket, sftp:user@host:/path, rest:https://host/path, or a directory",
      kind: "word",
    }],
    flags: [
      { name: "password-file", value: "<file>", kind: "file", summary: "The password of the repository" },
      { name: "user", value: "<name>", summary: "The S3 access key ID, or the REST user" },
      {
        name: "key-file",
        value: "<file>",
        kind: "file",
        summary: "The S3 secret key, REST password or private SSH key",
      },
      {
        name: "trust-file",
        value: "<file>",
        kind: "file",
        summary: "A CA certificate, or known_hosts for SFTP",
      },
      { name: "region", value: "<name>", summary: "The S3 region, if the server needs it" },
      AS_OF,
      ...TARGET_SETTINGS,
    ],
    examples: [{
      command: "virtx backup target add far /mnt/far --keep-daily 30",
      summary: "A directory that all hosts mount",
    }],
    load: target("add"),
  },
  {
    path: ["backup", "target", "set"],
    synonyms: ["backup target update"],
    derives: { verbs: ["get"], what: "backup target", missing: "not_found" },
    summary: "Change the retention and limits of a target",
    arguments: [TARGET],
    flags: TARGET_SETTINGS,
    examples: [{ command: "virtx backup target set far --keep-monthly 12", summary: "Other settings stay" }],
    load: target("set"),
  },
  {
    path: ["backup", "target", "list"],
    summary: "List the off-site targets",
    examples: [{ command: "virtx backup target list", summary: "With their last checks" }],
    load: target("list"),
  },
  {
    path: ["backup", "target", "upload"],
    summary: "Upload a backup to a target",
    description: "A job with --target does this by itself.",
    arguments: [TARGET, { name: "vm", summary: "Name or UUID, even of a deleted VM", kind: "vm" }, BACKUP],
    flags: WAIT_FLAGS,
    examples: [{ command: "virtx backup target upload far web2", summary: "The latest one, with its chain" }],
    load: offsite("upload"),
  },
  {
    path: ["backup", "target", "backups"],
    summary: "List the backups in a target",
    arguments: [TARGET, { ...VM, optional: true }],
    flags: [AS_OF],
    examples: [{ command: "virtx backup target backups far", summary: "Also those of a lost cluster" }],
    load: offsite("list"),
  },
  {
    path: ["backup", "target", "fetch"],
    summary: "Copy backups from a target into a pool",
    description:
      "Then virtx backup restore restores them. Damaged local copies are replaced. If this cluster " +
      "has written backups of a VM, the latest of those is the default.",
    arguments: [TARGET, { ...VM, optional: true }],
    flags: [
      { name: "all", summary: "The latest backup of every VM" },
      { name: "backup", value: "<name>", summary: "This one instead of the latest" },
      WRITER,
      AS_OF,
      POOL,
      ...WAIT_FLAGS,
    ],
    examples: [{ command: "virtx backup target fetch far --all", summary: "After a disaster" }],
    load: offsite("fetchBackups"),
  },
  {
    path: ["backup", "target", "check"],
    summary: "Check a target now, and optionally prune it",
    description: "One host does both every day. Blocks: uploads to the target.",
    arguments: [TARGET],
    flags: [
      { name: "read-all", summary: "Read all data, not only the day's part" },
      { name: "prune", summary: "Then apply retention, and free the space" },
      ...WAIT_FLAGS,
    ],
    examples: [{ command: "virtx backup target check far --read-all", summary: "Downloads everything" }],
    load: target("check"),
  },
  {
    path: ["backup", "target", "adopt"],
    summary: "Take over the backups of a lost cluster in a target",
    description:
      "A cluster prunes and deletes only the backups that it has written or adopted. Never adopt " +
      "those of a cluster that still needs them. What it writes later is not adopted.",
    arguments: [TARGET, { ...VM, optional: true }],
    flags: [WRITER, YES_FLAG],
    examples: [{ command: "virtx backup target adopt far --yes", summary: "After a disaster" }],
    load: offsite("adopt"),
  },
  {
    path: ["backup", "target", "forget"],
    destroys: "the off-site backups",
    synonyms: ["backup target delete-backups"],
    summary: "Delete backups from a target permanently",
    arguments: [TARGET, VM, { ...BACKUP, summary: "The backup names", many: true }],
    flags: [{ name: "all", summary: "All of this cluster's backups of the VM" }, YES_FLAG],
    examples: [{ command: "virtx backup target forget far web2 --all --yes", summary: "Of a retired VM" }],
    load: offsite("forget"),
  },
  {
    path: ["backup", "target", "remove"],
    summary: "Remove a target and its password, and keep the repository",
    arguments: [TARGET],
    flags: [YES_FLAG],
    examples: [{ command: "virtx backup target remove far --yes", summary: "No job may use it" }],
    load: target("remove"),
  },
];
