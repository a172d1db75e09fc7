// SPDX-License-Identifier: GPL-2.0-or-later
import { chooseIntactBackup } from "../../../client/backups.ts";
import { backupsOf, trashOf } from "../../../client/backup_owners.ts";
import { readAs } from "../../../client/read.ts";
import { requestFor } from "../../../client/routes.ts";
import {
  exactOwner,
  type Owner,
  ownerLabels,
  ownersOf,
  refuseFormerName,
} from "../../../client/stored_names.ts";
import type { OffsiteBackup } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { isUuid } from "../../../model/uuid.ts";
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

type Purpose = "list" | "fetch" | "forget";

/** `backup target backups`. */
export async function list(context: Context, input: Input): Promise<ExitCode> {
  const { backups, labels } = await namedBackups(context, input, "list");
  await context.printer.list({
    name: ({ name }) => name,
    columns: [
      { heading: "VM", text: ({ vm, vmname }) => labels.get(vm) ?? vmname, minWidth: 8 },
      { heading: "BACKUP", text: ({ name }) => name },
      { heading: "TAKEN", text: ({ taken }) => instant(taken), spare: 2 },
      { heading: "JOB", text: ({ job }) => job || "-", spare: 1 },
      { heading: "SIZE", text: ({ size }) => amount(size), right: true },
      { heading: "SNAPSHOT", text: ({ snapshot }) => snapshot.slice(0, 8) },
      { heading: "UUID OF VM", text: ({ vm }) => vm, wide: true },
    ],
    record: (backup) => ({ ...backup, vmuuid: backup.vm, taken: instantOrNull(backup.taken) }),
  }, backups);
  return ExitCode.ok;
}

/** `backup target upload`. */
export async function upload(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster(), target = input.required("target");
  const { vm, backups } = await backupsOf(cluster, input.required("vm"), {
    names: [input.argument("backup")],
  });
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
  const vms = latestOfEach((await namedBackups(context, input, "fetch")).backups);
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
  const { backups, labels } = await namedBackups(context, input, "forget");
  const chosen = new Map(backups.map((backup) => [backup.name, backup]));
  const owner = labels.get(backups[0]?.vm ?? "");
  const question = `Delete ${counted(chosen.size, "backup")} of ${owner} from ${target} permanently?`;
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

/**
 * The target's backups that match the arguments, under the present or last names of their VMs. Those need not
 * be known to this cluster.
 */
async function namedBackups(
  context: Context,
  input: Input,
  purpose: Purpose,
): Promise<{ readonly backups: readonly OffsiteBackup[]; readonly labels: ReadonlyMap<string, string> }> {
  const name = input.required("target"), ref = input.argument("vm");
  const names = [...input.words("backup"), ...input.strings("backup")];
  const cluster = await context.cluster();
  const { items } = await cluster.call("GET /backup-targets/{name}/backups", { name, timeoutMs });
  if (ref === undefined && names.length > 0) throw new VirtxError("invalid", "--backup needs a VM");
  const isFinal = purpose === "forget";
  const [{ items: vms, incomplete }, trash] = await Promise.all([
    cluster.vmList(),
    trashOf(cluster, { isFinal }),
  ]);
  if (isFinal && incomplete !== undefined && !isUuid(ref ?? "")) {
    throw new VirtxError(
      "unavailable",
      `Cannot tell which VM is called "${ref}": ${incomplete}; use its UUID`,
    );
  }
  const owners = ownersOf(items, ({ vmname }) => vmname, { vms, trash });
  const [labels, latest] = [ownerLabels(owners), new Map(owners.map(({ uuid, name }) => [uuid, name]))];
  const meant = ref === undefined
    ? items
    : meantOwners(ref, owners, purpose).flatMap(({ backups }) => backups);
  const found = meant.filter((one) => names.length === 0 || names.includes(one.name));
  const missing = names.find((wanted) => !found.some((one) => one.name === wanted));
  if (ref === undefined || found.length > 0 && missing === undefined) {
    return { backups: found.map((one) => ({ ...one, vmname: latest.get(one.vm) ?? one.vmname })), labels };
  }
  const earlier = owners.filter((owner) =>
    !owner.exists && owner.name === ref && owner.backups.some((one) => one.name === missing)
  ).map(({ uuid }) =>
    `; the earlier VM of that name, ${uuid}, has it: virtx backup target fetch ${name} ${uuid} --backup ${missing}`
  );
  throw new VirtxError(
    "no_such_backup",
    `Target "${name}" has no backup ${missing ? `${missing} ` : ""}of VM "${ref}"${earlier.join("")}`,
  );
}

/** A list shows all VMs of a name. Otherwise one that exists goes first, if it has backups in the target. */
function meantOwners(
  ref: string,
  owners: readonly Owner<OffsiteBackup>[],
  purpose: Purpose,
): readonly Owner<OffsiteBackup>[] {
  const named = owners.filter(({ name }) => name === ref);
  if (purpose === "list" && named.length > 0) return named;
  const present = named.filter(({ exists }) => exists);
  const candidates = present.some(({ backups }) => backups.length > 0) ? present : owners;
  const owner = exactOwner(ref, candidates, { isFinal: purpose === "forget" });
  if (owner === undefined) refuseFormerName(ref, owners, ({ vmname }) => vmname);
  return owner ? [owner] : [];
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
