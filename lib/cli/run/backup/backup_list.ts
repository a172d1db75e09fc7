// SPDX-License-Identifier: GPL-2.0-or-later
import { backupsOf, listBackups } from "../../../client/directory.ts";
import type { BackupList } from "../../../model/api.gen.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { definitionTree } from "../../definition/print.ts";
import { isForPeople } from "../../output/format.ts";
import { amount, instant, instantOrNull } from "../../output/human.ts";
import { sanitize } from "../../output/sanitize.ts";
import { CONSISTENCY_WORDS } from "../../views/consistency.ts";

/** `backup list`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const [cluster, vm] = [await context.cluster(), input.argument("vm")];
  const warn = ({ missing = [] }: BackupList): boolean => {
    for (const pool of missing) {
      context.err.line(sanitize(`Pool ${pool} does not answer; its backups are left out.`));
    }
    return true;
  };
  const backups = vm === undefined
    ? await listBackups(cluster, undefined, warn)
    : (await backupsOf(cluster, vm, warn)).backups;
  const tells = isForPeople(context.options.format) && !context.options.quiet;
  if (backups.length === 0 && tells) {
    context.err.line("No backups. virtx vm backup makes one.");
    return ExitCode.ok;
  }
  // A backup has the name that its VM had then.
  const names = new Map((await cluster.vmList()).items.map(({ uuid, name }) => [uuid, name]));
  const vmName = ({ vm, vmdef }: Pick<Backup, "vm" | "vmdef">) => names.get(vm) ?? vmdef.name;
  const size = ({ disks }: Backup) => amount(disks.reduce((sum, { physical }) => sum + physical, 0));
  await context.printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "VM", text: vmName, minWidth: 8 },
      { heading: "BACKUP", text: ({ name }) => name },
      { heading: "TAKEN", text: ({ taken }) => instant(taken), spare: 4 },
      { heading: "KIND", text: kindOf, style: ({ flaw }) => flaw === "" ? undefined : "red" },
      { heading: "GUEST", text: ({ consistency }) => CONSISTENCY_WORDS[consistency], spare: 3 },
      { heading: "ON STORAGE", text: size, right: true, spare: 1 },
      { heading: "POOL", text: ({ pool }) => pool, spare: 2 },
      {
        heading: "BY",
        text: ({ scheduled, job }) => job ? `job ${job}` : scheduled ? "schedule" : "request",
        wide: true,
      },
      { heading: "UUID OF VM", text: ({ vm }) => vm, wide: true },
      { heading: "VERIFIED", text: ({ verified }) => verified ? instant(verified) : "never", wide: true },
      {
        heading: "TESTED",
        text: ({ test }) => test ? `${test.passed ? "passed" : "failed"} ${instant(test.time)}` : "never",
        wide: true,
      },
    ],
    record: (backup) => ({
      ...backup,
      vmname: vmName(backup),
      vmuuid: backup.vm,
      taken: instantOrNull(backup.taken),
      job: backup.job ?? null,
      checksums: backup.checksums ?? false,
      verified: instantOrNull(backup.verified ?? 0),
      test: backup.test ? { ...backup.test, time: instantOrNull(backup.test.time) } : null,
      vmdef: definitionTree(backup.vmdef),
    }),
  }, backups);
  for (const { name, flaw, checksums, ...backup } of tells ? backups : []) {
    if (flaw !== "") {
      context.err.line(sanitize(`Backup ${name} of ${vmName(backup)} cannot be restored: ${flaw}.`));
    } else if (backup.test?.passed === false) {
      context.err.line(
        sanitize(`Backup ${name} of ${vmName(backup)} failed its test: ${backup.test.reason}.`),
      );
    } else if (checksums === false) {
      context.err.line(sanitize(`Backup ${name} of ${vmName(backup)} has files without checksums.`));
    }
  }
  return ExitCode.ok;
}

function kindOf({ flaw, disks }: Backup): string {
  return flaw !== "" ? "damaged" : disks.some(({ parent }) => parent !== "") ? "incremental" : "full";
}
