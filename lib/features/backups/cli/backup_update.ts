// SPDX-License-Identifier: GPL-2.0-or-later
import { requireChange } from "../../../cli/changes/require_change.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { VirtxError } from "../../../model/error.ts";
import type { Backup, BackupLabels } from "../../../model/storage/backup.ts";
import { type BackedUpVm, backupsOf } from "../client/backup_owners.ts";
import { chooseBackup } from "../client/backups.ts";

/** `backup update`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const protection = input.string("protected");
  const body = {
    protected: protection === undefined ? undefined : protection === "yes",
    description: input.string("description"),
  };
  requireChange(body, "--protected yes");
  return await label(
    context,
    input,
    body,
    (backups, vm) => chooseBackup(backups, vm, input.required("backup")),
  );
}

/** `backup protect`. */
export async function protect(context: Context, input: Input): Promise<ExitCode> {
  const body = { protected: true, description: input.string("note") };
  return await label(
    context,
    input,
    body,
    (backups, vm) => chooseBackup(backups, vm, input.argument("backup")),
  );
}

/** `backup unprotect`. */
export async function unprotect(context: Context, input: Input): Promise<ExitCode> {
  const name = input.argument("backup");
  const body = { protected: false, description: input.string("note") };
  const choose: Choice = (backups, vm) =>
    name === undefined ? onlyProtected(backups, vm) : chooseBackup(backups, vm, name);
  return await label(context, input, body, choose, name === undefined);
}

type Choice = (backups: readonly Backup[], vm: BackedUpVm) => Backup;

async function label(
  context: Context,
  input: Input,
  body: BackupLabels,
  choose: Choice,
  needsAll: boolean = false,
): Promise<ExitCode> {
  const cluster = await context.cluster();
  const wanted = needsAll ? {} : { names: [input.argument("backup")] };
  const { vm, backups } = await backupsOf(cluster, input.required("vm"), wanted);
  const { name } = choose(backups, vm);
  await cluster.call("PUT /vms/{uuid}/backups", { uuid: vm.uuid, query: { name }, body });
  const result = body.protected === undefined
    ? "updated"
    : body.protected
    ? "protected"
    : "no longer protected";
  context.printer.done({ name, vmname: vm.name, vmuuid: vm.uuid }, `${vm.name}: backup ${name} ${result}`);
  return ExitCode.ok;
}

function onlyProtected(backups: readonly Backup[], vm: BackedUpVm): Backup {
  const kept = backups.filter((backup) => backup.protected);
  const names = [...new Set(kept.map(({ name }) => name))];
  if (kept[0] && names.length === 1) return kept[0];
  if (names.length === 0) throw new VirtxError("no_such_backup", `VM "${vm.name}" has no protected backup`);
  throw new VirtxError(
    "invalid",
    `VM "${vm.name}" has several protected backups; name one of ${names.join(", ")}`,
  );
}
