// SPDX-License-Identifier: GPL-2.0-or-later
import { chooseIntactBackup } from "../client/backups.ts";
import { backupsOf, trashOf } from "../client/backup_owners.ts";
import { readAs } from "../../../client/read.ts";
import { requestFor } from "../../../client/routes.ts";
import type { OffsiteBackup } from "../../../model/api.gen.ts";
import { VirtxError } from "../../../model/error.ts";
import { isUuid } from "../../../model/uuid.ts";
import { offsiteState } from "../model/offsite_state.ts";
import { countByWriter, isWrittenBy, latestOffsite, writerText } from "../model/offsite_writers.ts";
import { asOfIn } from "./backup_flags.ts";
import { changeEach, doEach } from "../../../cli/changes/bulk.ts";
import { carryOut, type Change } from "../../../cli/changes/change.ts";
import { needsNaming, unnamedError } from "../model/default_backup.ts";
import { pathOfPool } from "../../../cli/changes/disk_pools.ts";
import { confirm } from "../../../cli/changes/prompt.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { amount, counted, instant, instantOrNull } from "../../../cli/output/human.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import { exactOwner, type Owner, ownerLabels, ownersOf, refuseFormerName } from "../client/owner_names.ts";
import { isGood } from "../../../model/storage/backup_verdict.ts";

/** A host without restic's cache downloads every snapshot's record. */
const timeoutMs = 900_000;

type Purpose = "list" | "fetch" | "adopt" | "forget";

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
      { heading: "WRITER", text: writerText },
      { heading: "SIZE", text: ({ size }) => amount(size), right: true },
      { heading: "SNAPSHOT", text: ({ snapshot }) => snapshot.slice(0, 8), spare: 3 },
      { heading: "UUID OF VM", text: ({ vm }) => vm, wide: true },
      { heading: "STATE", text: ({ state }) => state ?? "-" },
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
    throw new VirtxError("invalid", "Specify a VM, or use --all");
  }
  const cluster = await context.cluster(), target = input.required("target"), wanted = input.string("pool");
  const pool = wanted && await pathOfPool(wanted, cluster, "--pool");
  const { backups } = await namedBackups(context, input, "fetch");
  const vms = [...Map.groupBy(backups, ({ vm }) => vm).values()].flatMap((group) => {
    const latest = latestOffsite(group);
    if (latest === undefined) return [];
    const { vm: uuid, vmname: name, cluster, snapshot } = latest;
    const later = group.slice(group.indexOf(latest) + 1);
    if (later.length > 0) {
      const others = `later backups of ${name} are not this cluster's (${countByWriter(later)})`;
      context.err.line(sanitize(`Warning: ${others}; --writer chooses those.`));
    }
    const state = offsiteState(latest);
    const good = group.findLast((one) => isGood(offsiteState(one)) && one.cluster === cluster);
    const refusal = needsNaming(state) && !input.flag("backup")
      ? unnamedError(name, latest.name, state, good?.name, "--backup")
      : undefined;
    return { uuid, name, backup: latest.name, snapshot, refusal };
  });
  if (vms.length === 0) throw new VirtxError("no_such_backup", `Target "${target}" has no backups`);
  // One VM that needs a choice must not keep a site from getting the others back.
  return await doEach({ context, input, cluster, vms, parallel: 2 }, async (vm, options) => {
    if (vm.refusal) throw vm.refusal;
    return await carryOut({
      vm,
      title: `Fetching ${vm.name}`,
      ...requestFor("POST /vms/{uuid}/backups/fetch", {
        uuid: vm.uuid,
        body: { target, name: vm.backup, pool, snapshot: vm.snapshot, asof: asOfIn(input) },
      }),
      ...wording("fetch", vm.backup),
    }, options);
  });
}

/** `backup target forget`. */
export async function forget(context: Context, input: Input): Promise<ExitCode> {
  if (input.flag("all") === input.words("backup").length > 0) {
    throw new VirtxError("invalid", "Specify backups, or use --all");
  }
  const cluster = await context.cluster(), target = input.required("target");
  const { backups, labels } = await namedBackups(context, input, "forget");
  const chosen = new Map(backups.filter(({ own }) => own !== false).map((backup) => [backup.name, backup]));
  const others = backups.filter(({ name }) => !chosen.has(name));
  if (others.length > 0) {
    const which = `backups that are not this cluster's (${countByWriter(others)})`;
    if (chosen.size === 0 || !input.flag("all")) {
      const todo = "if their writer is gone, run virtx backup target adopt";
      throw new VirtxError("conflict", `Cannot delete ${which}; ${todo}`);
    }
    context.err.line(sanitize(`Warning: ${which} stay.`));
  }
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

/** `backup target adopt`. */
export async function adopt(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const name = input.required("target");
  const others = (await namedBackups(context, input, "adopt")).backups.filter(({ own }) => !own);
  let adopted = 0;
  if (others.length > 0) {
    const latest = instant(others.reduce((time, { taken }) => Math.max(time, taken), 0));
    const question =
      `Adopt ${counted(others.length, "backup")} (${countByWriter(others)}; the latest is from ` +
      `${latest})? The retention of ${name} then deletes them as they expire.`;
    if (!await confirm(context, sanitize(question), input.flag("yes"))) return ExitCode.refused;
    const body = { writer: input.string("writer"), vm: input.argument("vm") && others[0]?.vm };
    ({ adopted } = await cluster.call("POST /backup-targets/{name}/adopt", { name, body, timeoutMs }));
  }
  context.printer.done({ name, adopted }, `${name}: ${counted(adopted, "backup")} adopted`);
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
  const name = input.required("target");
  const ref = input.argument("vm");
  const writer = input.string("writer");
  const names = [...input.words("backup"), ...input.strings("backup")];
  const cluster = await context.cluster();
  const query = { asof: asOfIn(input) };
  const { items: all } = await cluster.call("GET /backup-targets/{name}/backups", {
    name,
    query,
    timeoutMs,
  });
  const items = all.filter((one) => writer === undefined || isWrittenBy(one, writer));
  if (writer !== undefined && items.length === 0) {
    const there = all.length > 0 ? `; it has ${countByWriter(all)}` : "";
    throw new VirtxError("no_such_backup", `Target "${name}" has no backups of writer "${writer}"${there}`);
  }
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
  const [labels, latest] = [
    await ownerLabels(cluster, owners),
    new Map(owners.map(({ uuid, name }) => [uuid, name])),
  ];
  const meant = ref === undefined
    ? items
    : meantOwners(ref, owners, purpose).flatMap(({ backups }) => backups);
  const found = meant.filter((one) => names.length === 0 || names.includes(one.name));
  const missing = names.find((wanted) => !found.some((one) => one.name === wanted));
  if (ref === undefined || found.length > 0 && missing === undefined) {
    return { backups: found.map((one) => ({ ...one, vmname: latest.get(one.vm) ?? one.vmname })), labels };
  }
  const earlier = owners.flatMap((owner) => {
    const backup = owner.backups.findLast((one) =>
      (owner.name === ref ? !owner.exists : one.vmname === ref) && one.name === (missing ?? one.name)
    );
    if (backup === undefined) return [];
    return `; the earlier VM of that name, ${owner.uuid}, has ${missing ? "it" : "one"}: ` +
      `virtx backup target fetch ${name} ${owner.uuid} --backup ${backup.name}`;
  });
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
