// SPDX-License-Identifier: GPL-2.0-or-later
import { listBackups, PARALLEL_LISTS } from "../client/backup_lists.ts";
import { backupsOf, earlierVms, nameInBackup, trashOf } from "../client/backup_owners.ts";
import { earlierVmText } from "../client/backups.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { type Directory, directoryOf } from "../../../client/directory.ts";
import type { BackupList } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { type Backup, usedMiB } from "../../../model/storage/backup.ts";
import {
  isRestorable,
  isTrusted,
  judgeBackup,
  latestThat,
  partialText,
} from "../../../model/storage/backup_verdict.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { definitionTree } from "../../../cli/definition/print.ts";
import { isForPeople } from "../../../cli/output/format.ts";
import { amount, instant, instantOrNull } from "../../../cli/output/human.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { CONSISTENCY_WORDS } from "../../../cli/views/consistency.ts";
import { type Owner, ownerLabels, ownersOf } from "../client/owner_names.ts";
import { type Selection, selectVms } from "../../../cli/changes/select.ts";
import { mapConcurrently } from "../../../std/concurrently.ts";

type Suffices = (part: BackupList) => boolean;

/** `backup list`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const [cluster, vm] = [await context.cluster(), input.argument("vm")];
  const unread = new Set<string>();
  const warn = ({ missing = [] }: BackupList): boolean => {
    for (const pool of missing.filter((pool) => !unread.has(pool))) {
      unread.add(pool);
      context.err.line(sanitize(`Pool ${pool} does not answer on this host; its backups are left out.`));
    }
    return true;
  };
  const tells = isForPeople(context.options.format) && !context.options.quiet;
  const directory = await directoryOf(cluster);
  const { backups, owners, notes } = input.flag("selector")
    ? await ofSelection(await selectVms(context, input), warn)
    : vm === undefined
    ? await ofAll(cluster, directory, warn)
    : await ofName(cluster, directory, vm, warn, tells);
  const tellNotes = (): void => {
    for (const line of tells ? notes.flatMap((note) => note.split("\n")) : []) {
      context.err.line(sanitize(line));
    }
  };
  if (backups.length === 0 && tells) {
    context.err.line(
      unread.size > 0
        ? "No backups in the other pools."
        : notes.length > 0
        ? sanitize(`${vm} has no backups.`)
        : "No backups. Create one with virtx vm backup.",
    );
    tellNotes();
    return ExitCode.ok;
  }
  const byUuid = new Map(owners.map((owner) => [owner.uuid, owner]));
  const labels = await ownerLabels(cluster, owners);
  const vmName = ({ vm, vmdef }: Pick<Backup, "vm" | "vmdef">) => byUuid.get(vm)?.name ?? vmdef.name;
  const size = (backup: Backup): string => amount(usedMiB([backup]));
  await context.printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "VM", text: (backup) => labels.get(backup.vm) ?? vmName(backup), minWidth: 8 },
      { heading: "BACKUP", text: ({ name }) => name },
      { heading: "TAKEN", text: ({ taken }) => instant(taken), spare: 4 },
      { heading: "KIND", text: kindOf, style: ({ flaw }) => flaw === "" ? undefined : "red" },
      { heading: "GUEST", text: ({ consistency }) => CONSISTENCY_WORDS[consistency], spare: 3 },
      { heading: "ON STORAGE", text: size, right: true, spare: 1 },
      { heading: "POOL", text: ({ pool }) => pool, spare: 2 },
      {
        heading: "BY",
        text: ({ scheduled, job, charged, pulled }) =>
          pulled
            ? `pull from ${pulled.source}`
            : job
            ? `job ${job}`
            : scheduled
            ? "schedule"
            : charged
            ? "team"
            : "request",
        wide: true,
      },
      { heading: "UUID OF VM", text: ({ vm }) => vm, wide: true },
      { heading: "VERIFIED", text: ({ verified }) => verified ? instant(verified) : "never", wide: true },
      {
        heading: "TESTED",
        text: ({ test }) => test ? `${test.passed ? "passed" : "failed"} ${instant(test.time)}` : "never",
        wide: true,
      },
      ...backups.some(labelsOf) ? [{ heading: "NOTE", text: labelsOf, minWidth: 9 }] : [],
    ],
    record: (backup) => ({
      ...backup,
      vmname: vmName(backup),
      vmuuid: backup.vm,
      vmexists: byUuid.get(backup.vm)?.exists ?? false,
      taken: instantOrNull(backup.taken),
      job: backup.job ?? null,
      protected: backup.protected ?? false,
      description: backup.description ?? "",
      doubt: backup.doubt ?? null,
      pulled: backup.pulled ? { ...backup.pulled, arrived: instantOrNull(backup.pulled.arrived) } : null,
      omitted: judgeBackup(backup).omitted,
      partial: judgeBackup(backup).missing.length > 0,
      omitted_files: backup.omitted_files ?? [],
      checksums: backup.checksums ?? false,
      skipped: judgeBackup(backup).skipped,
      verified: instantOrNull(backup.verified ?? 0),
      test: backup.test ? { ...backup.test, time: instantOrNull(backup.test.time) } : null,
      vmdef: definitionTree(backup.vmdef),
    }),
  }, backups);
  if (tells && backups.length > 1) {
    context.err.line(`${backups.length} backups take ${amount(usedMiB(backups))}.`);
  }
  for (const { name, flaw, checksums, ...backup } of tells ? backups : []) {
    if (flaw !== "") {
      context.err.line(sanitize(`Backup ${name} of ${vmName(backup)} cannot be restored: ${flaw}.`));
    } else if (backup.doubt) {
      context.err.line(sanitize(`Backup ${name} of ${vmName(backup)} is suspect: ${backup.doubt}.`));
    } else if (backup.test?.passed === false) {
      context.err.line(
        sanitize(`Backup ${name} of ${vmName(backup)} failed its test: ${backup.test.reason}.`),
      );
    } else if (checksums === false) {
      context.err.line(sanitize(`Backup ${name} of ${vmName(backup)} has files without checksums.`));
    }
  }
  for (const { name, backups } of tells ? owners : []) {
    const latest = latestThat(backups, isRestorable);
    const lack = latest && partialText(latest, backups);
    if (lack) context.err.line(sanitize(`The latest backup of ${name} is ${lack}.`));
  }
  tellNotes();
  return ExitCode.ok;
}

interface Listed {
  readonly backups: readonly Backup[];
  readonly owners: readonly Owner<Backup>[];
  /** What people should know of the backups that are not listed. */
  readonly notes: readonly string[];
}

async function ofAll(cluster: Cluster, { vms }: Directory, suffices: Suffices): Promise<Listed> {
  const [backups, trash] = await Promise.all([listBackups(cluster, { suffices }), trashOf(cluster)]);
  return { backups, owners: ownersOf(backups, nameInBackup, { vms, trash }), notes: [] };
}

async function ofSelection({ cluster, vms }: Selection, suffices: Suffices): Promise<Listed> {
  const lists = await mapConcurrently(
    PARALLEL_LISTS,
    vms,
    ({ uuid }) => listBackups(cluster, { uuid, suffices }),
  );
  const backups = lists.flat();
  return { backups, owners: ownersOf(backups, nameInBackup, { vms, trash: [] }), notes: [] };
}

/** Scripts pass a listed backup on with the same name, so those of earlier VMs are only mentioned. */
async function ofName(
  cluster: Cluster,
  directory: Directory,
  ref: string,
  suffices: Suffices,
  wantsNotes: boolean,
): Promise<Listed> {
  try {
    const { vm, exists, backups } = await backupsOf(cluster, ref, { suffices }, directory);
    const owners = [{ ...vm, exists, backups }];
    if (!exists || !wantsNotes) return { backups, owners, notes: [] };
    const earlier = backups.length === 0 ? vm.earlier : await earlierVms(cluster, directory, vm.name);
    const unknown = "Could not check for backups of earlier VMs with this name; see virtx backup list.";
    return { backups, owners, notes: earlier?.map((owner) => earlierVmText(owner)) ?? [unknown] };
  } catch (error) {
    if (!(error instanceof VirtxError) || error.code !== "ambiguous_name") throw error;
    const isTaken = directory.vms.some(({ name }) => name === ref);
    const owners = isTaken ? [] : await earlierVms(cluster, directory, ref) ?? [];
    if (owners.length === 0) throw error;
    const note = `${owners.length} deleted VMs had this name. Other commands need the ID in parentheses.`;
    return { backups: owners.flatMap(({ backups }) => backups), owners, notes: [note] };
  }
}

function labelsOf(backup: Backup): string {
  return [backup.protected && "protected", backup.description].filter(Boolean).join(": ");
}

function kindOf(backup: Backup): string {
  const { state, missing } = judgeBackup(backup);
  if (!isTrusted(state)) return state;
  const kind = backup.disks.some(({ parent }) => parent !== "") ? "incremental" : "full";
  return missing.length === 0 ? kind : kind === "full" ? "partial" : "partial, incremental";
}
