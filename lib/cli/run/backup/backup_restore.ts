// SPDX-License-Identifier: GPL-2.0-or-later
import { chooseIntactBackup } from "../../../client/backups.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { backupsOf } from "../../../client/backup_owners.ts";
import { notesIn } from "../../../client/operations.ts";
import { ifAnswered } from "../../../client/optional.ts";
import { requestFor } from "../../../client/routes.ts";
import type { Backup } from "../../../model/storage/backup.ts";
import { HostState } from "../../../model/enums.ts";
import { isInvalid, VirtxError } from "../../../model/error.ts";
import type { Vmdef } from "../../../model/vm.ts";
import { createVm, placed, requireNewName } from "../../changes/creation.ts";
import { changeEach } from "../../changes/bulk.ts";
import { warningOf } from "../../changes/change.ts";
import { namedDisk } from "../../changes/disk_names.ts";
import { pathOfPool } from "../../changes/disk_pools.ts";
import { confirm } from "../../changes/prompt.ts";
import { dryRun, undoOf, updating } from "../../changes/update.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { restoredDefinition, withRestoredDisks } from "../../definition/restore.ts";
import { portable, withUsableMedia } from "../../definition/restored_devices.ts";
import { sanitize } from "../../output/sanitize.ts";

/** How many hosts are asked in search of an upgraded one. */
const HOST_TRIES = 16;

/** `backup restore`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const { vm, exists, backups } = await backupsOf(
    cluster,
    input.required("vm"),
    { names: [input.argument("backup")] },
  );
  const backup = chooseIntactBackup(backups, vm, input.argument("backup"));
  const saved = backup.disks.map(({ path }) => path);
  const [only = [], exclude = []] = ["disk", "exclude"].map((flag) =>
    input.strings(flag).map((disk) => saved.includes(disk) ? disk : namedDisk(backup.vmdef, disk).path)
  );
  const unsaved = only.find((path) => !saved.includes(path));
  if (unsaved !== undefined) {
    throw new VirtxError("invalid", `Backup ${backup.name} has no data of disk ${unsaved}`);
  }
  if (only.length > 0) exclude.push(...saved.filter((path) => !only.includes(path)));
  if (saved.every((path) => exclude.includes(path))) {
    throw new VirtxError("invalid", "--exclude leaves no disk to restore");
  }
  const [name, wanted] = [input.string("name"), input.string("pool")];
  const pool = wanted === undefined ? undefined : await pathOfPool(wanted, cluster, "--pool");
  if (name !== undefined || !exists) {
    const warn = (text: string): void => context.err.line(sanitize(`warning: ${text}`));
    const def = portable(restoredDefinition(backup, name, pool, exclude), backup, {
      name,
      net: input.strings("net"),
      removeNet: input.strings("remove-net"),
    }, warn);
    requireNewName(def.name);
    const { host, chosen, isOld } = await hostFor(def, backup, cluster, input);
    if (isOld) {
      warn("its host is not upgraded, so it gets a new UUID, no TPM state, and no checksums are compared");
    }
    const vmdef = await withUsableMedia(
      def,
      () => ifAnswered(cluster.verdictOn(requestFor("POST /vms", { body: { vmdef: def, host } }))),
      warn,
    );
    const identity = name === undefined && backup.includes && !isOld ? { uuid: vm.uuid } : {};
    return await createVm({ vmdef, host, ...identity }, { context, cluster, input, chosen, typed: [] });
  }
  if ("cstate" in vm && vm.cstate !== HostState.active) {
    throw new VirtxError(
      "host_unavailable",
      `Cannot restore VM "${vm.name}": its host is unreachable, and may still run it. Once that host is off, take ` +
        `the VM over (virtx vm register ${vm.uuid} --host HOST) and restore again; or make a copy (--name)`,
    );
  }
  if (input.strings("net").length + input.strings("remove-net").length > 0) {
    throw new VirtxError("invalid", "A restore in place keeps the VM's NICs; use --name, or virtx vm update");
  }
  const read = await cluster.vm(vm.uuid);
  const change = {
    ...updating(vm, read, withRestoredDisks(read.def, backup, pool, exclude, only), input, true),
    title: `Restoring ${vm.name}`,
    done: (result: unknown) => `has the disks of backup ${backup.name}${warningOf(result)}${undoOf(result)}`,
    details: (result: unknown) => ({ backup: backup.name, undo: notesIn(result).undo ?? null }),
    begun: "restoring",
  };
  if (input.flag("dry-run")) return await dryRun(context, cluster, change);
  const question = sanitize(`Replace the disks of ${vm.name} by those of backup ${backup.name}?`);
  if (!await confirm(context, question, input.flag("yes"))) return ExitCode.refused;
  return await changeEach({ context, input, cluster, vms: [vm] }, () => change);
}

/** Prefers a host that restores the whole machine. Older ones do not know `uuid`. */
async function hostFor(
  vmdef: Vmdef,
  { vm: uuid, includes }: Backup,
  cluster: Cluster,
  input: Input,
): Promise<{ readonly host: string; readonly chosen?: string | undefined; readonly isOld?: boolean }> {
  const isOld = (host: string): Promise<boolean> =>
    cluster.verdictOn(requestFor("POST /vms", { body: { vmdef, host, uuid } }))
      .then(() => false, (error) => isInvalid(error) && /\buuid\b/.test(error.message));
  const best = await placed(vmdef, cluster, input);
  if (!includes || best.host === "" || !await isOld(best.host)) return best;
  const ranking = best.chosen
    ? await cluster.call("POST /placement/ranking", { body: { vmdef } })
    : undefined;
  for (const { host, name, fits } of ranking?.items.slice(0, HOST_TRIES) ?? []) {
    if (fits && !await isOld(host)) return { host, chosen: name };
  }
  return { ...best, isOld: true };
}
