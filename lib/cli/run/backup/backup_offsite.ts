// SPDX-License-Identifier: GPL-2.0-or-later
import { chooseIntactBackup } from "../../../client/backups.ts";
import { backupsOf, having } from "../../../client/directory.ts";
import { readAs } from "../../../client/read.ts";
import { exactMatch } from "../../../client/resolve.ts";
import { requestFor } from "../../../client/routes.ts";
import type { OffsiteBackup } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { changeEach } from "../../changes/bulk.ts";
import type { Change } from "../../changes/change.ts";
import { pathOfPool } from "../../changes/disk_pools.ts";
import { confirm } from "../../changes/prompt.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { amount, counted, instant, instantOrNull } from "../../output/human.ts";
import { sanitize } from "../../output/sanitize.ts";

/** A host without restic's cache downloads every snapshot's record. */
const timeoutMs = 900_000;

/** `backup target backups`. */
export async function list(context: Context, input: Input): Promise<ExitCode> {
  await context.printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "VM", text: ({ vmname }) => vmname, minWidth: 8 },
      { heading: "BACKUP", text: ({ name }) => name },
      { heading: "TAKEN", text: ({ taken }) => instant(taken), spare: 2 },
      { heading: "JOB", text: ({ job }) => job || "-", spare: 1 },
      { heading: "SIZE", text: ({ size }) => amount(size), right: true },
      { heading: "SNAPSHOT", text: ({ snapshot }) => snapshot.slice(0, 8) },
      { heading: "UUID OF VM", text: ({ vm }) => vm, wide: true },
    ],
    record: (backup) => ({ ...backup, vmuuid: backup.vm, taken: instantOrNull(backup.taken) }),
  }, await namedBackups(context, input));
  return ExitCode.ok;
}

/** `backup target upload`. */
export async function upload(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster(), target = input.required("target");
  const { vm, backups } = await backupsOf(cluster, input.required("vm"), having(input.argument("backup")));
  const { name } = chooseIntactBackup(backups, vm, input.argument("backup"));
  return await changeEach({ context, input, cluster, vms: [vm] }, () => ({
    vm,
    title: `Uploading ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/backups/upload", { uuid: vm.uuid, body: { target, name } }),
    ...wording("upload", name),
  }));
}

/** `backup target fetch`. */
export async function fetchBackups(context: Context, input: Input): Promise<ExitCode> {
  if (input.flag("all") === (input.argument("vm") !== undefined)) {
    throw new VirtxError("invalid", "Name a VM, or use --all");
  }
  const cluster = await context.cluster(), target = input.required("target"), wanted = input.string("pool");
  const pool = wanted && await pathOfPool(wanted, cluster, "--pool");
  const vms = latestOfEach(await namedBackups(context, input));
  if (vms.length === 0) throw new VirtxError("no_such_backup", `Target "${target}" has no backups`);
  return await changeEach({ context, input, cluster, vms, parallel: 2 }, (vm) => ({
    vm,
    title: `Fetching ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/backups/fetch", {
      uuid: vm.uuid,
      body: { target, name: vm.backup, pool },
    }),
    ...wording("fetch", vm.backup),
  }));
}

/** `backup target forget`. */
export async function forget(context: Context, input: Input): Promise<ExitCode> {
  if (input.flag("all") === input.words("backup").length > 0) {
    throw new VirtxError("invalid", "Name backups, or use --all");
  }
  const cluster = await context.cluster(), target = input.required("target");
  const chosen = new Map((await namedBackups(context, input)).map((backup) => [backup.name, backup]));
  const question = `Delete ${counted(chosen.size, "backup")} of ${
    input.required("vm")
  } from ${target} permanently?`;
  if (!await confirm(context, sanitize(question), input.flag("yes"))) return ExitCode.refused;
  for (const { vm, vmname, name } of chosen.values()) {
    await cluster.call("DELETE /backup-targets/{name}/backups", {
      name: target,
      query: { vm, backup: name },
      timeoutMs,
    });
    context.printer.done({ name, vmname, vmuuid: vm }, `${vmname}: backup ${name} deleted from ${target}`);
  }
  return ExitCode.ok;
}

/** The target's backups that match the arguments. Its VMs need not be known to this cluster. */
async function namedBackups(context: Context, input: Input): Promise<readonly OffsiteBackup[]> {
  const name = input.required("target"), ref = input.argument("vm");
  const names = [...input.words("backup"), ...input.strings("backup")];
  const { items } = await (await context.cluster()).call("GET /backup-targets/{name}/backups", {
    name,
    timeoutMs,
  });
  if (ref === undefined && names.length > 0) throw new VirtxError("invalid", "--backup needs a VM");
  if (ref === undefined) return items;
  const uuid = exactMatch(ref, latestOfEach(items), "VM")?.uuid;
  const found = items.filter((one) => one.vm === uuid && (names.length === 0 || names.includes(one.name)));
  const missing = names.find((wanted) => !found.some((one) => one.name === wanted));
  if (found.length > 0 && missing === undefined) return found;
  throw new VirtxError(
    "no_such_backup",
    `Target "${name}" has no backup ${missing ? `${missing} ` : ""}of VM "${ref}"`,
  );
}

function latestOfEach(
  backups: readonly OffsiteBackup[],
): readonly { uuid: string; name: string; backup: string }[] {
  return [
    ...new Map(backups.map(({ vm, vmname, name }) => [vm, { uuid: vm, name: vmname, backup: name }]))
      .values(),
  ];
}

function wording(verb: "upload" | "fetch", backup: string): Pick<Change, "done" | "details" | "begun"> {
  return {
    done: (result, warning) =>
      `backup ${backup} ${verb}ed, ${amount(readAs("BackupTransfer", result).bytes / 2 ** 20)} new${
        warning && `; ${warning}`
      }`,
    details: (result) => ({
      backup,
      ...result === undefined ? { snapshot: null, bytes: null } : readAs("BackupTransfer", result),
    }),
    begun: `${verb}ing`,
  };
}
