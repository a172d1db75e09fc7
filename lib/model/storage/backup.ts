// SPDX-License-Identifier: GPL-2.0-or-later
import type { BackupDisk, BackupTest } from "../api.gen.ts";
import type { FieldIssue } from "../error.ts";
import { IMAGES_ROOT, isBelow, SHARED_ROOT } from "../paths.ts";
import { pathProblem } from "../rules.ts";
import type { Consistency } from "./snapshot.ts";
import { isUuid } from "../uuid.ts";
import { type CustomField, type Disk, isWritten, type Vmdef } from "../vm.ts";
import { type MessageLike, msg } from "../message.ts";

/** The most backups that a restore has to read: a full one, and the incremental ones after it. */
export const BACKUP_CHAIN_MAX = 30;
/** The same where retention folds the chain, which is then about as long as the number of kept backups. */
export const FOLDED_CHAIN_MAX = 100;
/** After so many increments, a scheduled backup is compared with its disk. */
export const COMPARE_EVERY = 30;

/** The name of a backup is its time in UTC: 20261226-153000. */
export const BACKUP_NAME = /^\d{8}-\d{6}$/;

/** A file that a VM's libvirt XML names, and that virtxd does not copy. */
export interface OmittedFile {
  /** The path of the element below `<domain>`: devices/pstore/path. */
  readonly element: string;
  readonly path: string;
}

/** A copy of a VM at one instant. It never changes, and outlives the VM. */
export interface Backup {
  /** UUID. */
  readonly vm: string;
  readonly name: string;
  /** The path of its pool. */
  readonly pool: string;
  /** UTC milliseconds. */
  readonly taken: number;
  readonly consistency: Consistency;
  /** Whether a job or the VM's schedule has made it, and deletes it again. */
  readonly scheduled: boolean;
  readonly job?: string | undefined;
  /** Set if it counts towards the disk quota of its VM's team, with the host that the VM was on. */
  readonly charged?: { readonly host: string } | undefined;
  readonly vmdef: Vmdef;
  readonly disks: readonly BackupDisk[];
  /** Set if it lacks a disk of the VM or has `omitted_files`. */
  readonly partial?: boolean | undefined;
  readonly omitted_files?: readonly OmittedFile[] | undefined;
  /** Why it cannot be restored whole. Empty if no damage is known. */
  readonly flaw: string;
  /** Why it may hold wrong data, although it can be restored. */
  readonly doubt?: string | undefined;
  /** Whether it and its bases have checksums. */
  readonly checksums?: boolean | undefined;
  /** When it was last verified, in UTC milliseconds. 0 if never. */
  readonly verified?: number | undefined;
  /** Which of {@link STATE_FILES} it has. */
  readonly includes?: readonly string[] | undefined;
  /** Set if its TPM state is encrypted with a key of the cluster. */
  readonly tpm_encrypted?: boolean | undefined;
  /** Its last restore drill. */
  readonly test?: BackupTest | undefined;
  /** Whether it is exempt from retention, and cannot be deleted. */
  readonly protected?: boolean | undefined;
  /** A user's note. */
  readonly description?: string | undefined;
  /** Set in a vault: the source's name, and when it arrived by the vault's clock. */
  readonly pulled?: { readonly source: string; readonly arrived: number } | undefined;
  /** Set if it was fetched from a target to which another cluster wrote it: that writer. */
  readonly origin?: string | undefined;
}

/** What users can change in a backup. An empty description removes it. */
export type BackupLabels = Pick<Backup, "protected" | "description">;

/** The most characters of a backup's description. */
export const BACKUP_NOTE_MAX = 256;

export interface BackupOptions {
  /** The path of a pool of files. */
  readonly pool: string;
  /** Copy everything, not only what has changed. */
  readonly full: boolean;
  /** Copy only what has changed, even if the VM is off. */
  readonly incremental?: boolean | undefined;
  /** Whether it fails without room for staging, rather than let a hung pool stall the guest. */
  readonly mustStage?: boolean | undefined;
  /** With zstd. */
  readonly compress?: boolean | undefined;
  /** The paths of disks that are left out. */
  readonly exclude: readonly string[];
  /** How many seconds a migration waits for it. Then the backup is given up. */
  readonly deadline: number;
  /** What is left of the disk quota that it is charged to, in MiB. */
  readonly quota?: number | undefined;
}

/** The files of a backup beside its disks. */
export const BACKUP_XML = "domain.xml";
export const BACKUP_TPM = { "2.0": "tpm2.permall", "1.2": "tpm12.permall" } as const;
export const CONFIG_FILES = [BACKUP_XML, "variables.fd"] as const;
export const TPM_FILES = [BACKUP_TPM["2.0"], BACKUP_TPM["1.2"]] as const;
export const STATE_FILES: readonly string[] = [...CONFIG_FILES, ...TPM_FILES];

export const BACKUP_DEADLINE_S = 60;
/** How long a restore drill waits for the guest agent by default. */
export const DRILL_DEADLINE_S = 600;
export const DRILL_PICTURE = "drill.png";

/** A disk in a backup. */
export interface BackedUpDisk {
  readonly vm: string;
  readonly name: string;
  /** Its position in the backup, from 0. */
  readonly disk: number;
  /** Reads what is left of it, and names the damaged parts instead of failing. */
  readonly salvage?: boolean | undefined;
}

/** The `backup` of a new disk: `<uuid>/<name>/<position>`, and in a restore that salvages, `/salvage`. */
export function backupIdOf({ vm, name, disk, salvage }: BackedUpDisk): string {
  return `${vm}/${name}/${disk}${salvage ? "/salvage" : ""}`;
}

/** The reverse of {@link backupIdOf}. Undefined if it has another form. */
export function parseBackupId(id: string): BackedUpDisk | undefined {
  const [, vm = "", name = "", disk, salvage] = /^([^/]+)\/([^/]+)\/(\d{1,3})(\/salvage)?$/.exec(id) ?? [];
  return isUuid(vm) && BACKUP_NAME.test(name)
    ? { vm, name, disk: Number(disk), ...salvage && { salvage: true } }
    : undefined;
}

/** The first disk that a request restores. A new VM gets the hardware and firmware state of its backup. */
export function restoredFrom({ osdisk, disks }: Vmdef): BackedUpDisk | undefined {
  return parseBackupId([osdisk, ...disks].find(({ backup }) => backup)?.backup ?? "");
}

/** Marks a disk with `skip_backup` in the domain XML, and its VM in the index of definitions. */
export const SKIP_BACKUP_ID = "skip-backup";

/** Whether backups leave out a disk that they would otherwise copy. */
export function isSkipped(disk: Disk): boolean {
  return disk.skip_backup === true && isWritten(disk);
}

/** The space that backups take in their pools. */
export function usedMiB(backups: readonly Pick<Backup, "disks">[]): number {
  return backups.flatMap(({ disks }) => disks).reduce((sum, { physical }) => sum + physical, 0);
}

export function omittedFilesText(files: readonly OmittedFile[]): string {
  return files.map(({ element, path }) => `the file ${path} of <${element}>`).join(" and ");
}

/** The custom fields by which a VM is backed up regularly. */
export const BACKUP_FIELDS = {
  /** `24h`, `30m`, `7d`, or `none`. */
  every: "virtx.backup-every",
  /** How many are kept. */
  keep: "virtx.backup-keep",
  pool: "virtx.backup-pool",
  /** How often each backup is verified, in the form of `every`. */
  verify: "virtx.backup-verify",
  /** How often the latest backup is booted, in the same form. */
  test: "virtx.backup-test",
} as const;

/** The custom field by which a VM accepts plain backups of its encrypted disks: `yes` or `no`. */
export const BACKUP_PLAIN_FIELD = "virtx.backup-plain";

export function allowsPlainBackups(custom: readonly CustomField[]): boolean {
  return validValue(custom, BACKUP_PLAIN_FIELD) === "yes";
}

export const DEFAULT_KEEP = 7;
const UNIT_MS: Readonly<Record<string, number>> = { m: 60_000, h: 3_600_000, d: 86_400_000 };

export interface BackupRule {
  readonly everyMs: number;
  readonly keep: number;
  readonly pool: string;
}

/** The schedule in the custom fields of a VM, if it has one. Values that are not valid count as missing. */
export function backupRuleOf(custom: readonly CustomField[]): BackupRule | undefined {
  const value = (name: string) => validValue(custom, name);
  const everyMs = intervalOf(custom, "every");
  if (everyMs === undefined) return undefined;
  return {
    everyMs,
    keep: Number(value(BACKUP_FIELDS.keep) ?? DEFAULT_KEEP),
    pool: value(BACKUP_FIELDS.pool) ?? SHARED_ROOT,
  };
}

/** The interval of scheduled backups or of their verification, in milliseconds. */
export function intervalOf(
  custom: readonly CustomField[],
  field: "every" | "verify" | "test",
): number | undefined {
  const text = validValue(custom, BACKUP_FIELDS[field]) ?? "none";
  return text === "none" ? undefined : parseInt(text) * (UNIT_MS[text.slice(-1)] ?? 0);
}

/** Warns if a VM gets a backup pool that its host lacks. */
export function backupPoolWarnings(
  def: Vmdef,
  old: Vmdef | undefined,
  pools: { mounted(): ReadonlyMap<string, unknown> },
): readonly FieldIssue[] {
  const [pool = SHARED_ROOT, before] = [def, old].map((one) =>
    validValue(one?.custom ?? [], BACKUP_FIELDS.pool)
  );
  if (pool === SHARED_ROOT || pool === before || pools.mounted().has(pool)) return [];
  return [{ field: "custom", message: `scheduled backups will fail: this host has no file pool at ${pool}` }];
}

function validValue(custom: readonly CustomField[], name: string): string | undefined {
  return custom.find((field) => field.name === name && !backupRuleProblem(field))?.value;
}

/** Each damaged file with the backups that depend on it. Empty if there is none. */
export function describeDamage(backups: readonly Backup[]): string {
  const byCause = Map.groupBy(backups.filter(({ flaw }) => flaw !== ""), ({ flaw }) => flaw);
  return [...byCause].map(([flaw, lost]) =>
    `${flaw}, so ${lost.map(({ name }) => name).join(", ")} cannot be restored`
  ).join("; ");
}

/** What is wrong with the value of one of these fields, or undefined. */
export function backupRuleProblem({ name, value }: CustomField): MessageLike | undefined {
  const isInterval = name === BACKUP_FIELDS.every || name === BACKUP_FIELDS.verify ||
    name === BACKUP_FIELDS.test;
  if (isInterval && !/^([1-9]\d{0,3}[mhd]|none)$/.test(value)) {
    return msg`must be minutes, hours or days, such as 24h; or none (for a time of day, use
      [virtx backup job set])`;
  }
  if (name === BACKUP_FIELDS.keep && !/^[1-9]\d{0,2}$/.test(value)) {
    return "must be a whole number from 1 to 999";
  }
  if (name === BACKUP_PLAIN_FIELD && value !== "yes" && value !== "no") return "must be yes or no";
  const isPool = value === SHARED_ROOT || (isBelow(value, IMAGES_ROOT) && pathProblem(value) === undefined);
  return name !== BACKUP_FIELDS.pool || isPool ? undefined : "must be the path of a file pool";
}

/** The most VMs whose latest backups one request asks for. */
export const LATEST_BACKUPS_MAX = 100;
