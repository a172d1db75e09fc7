// SPDX-License-Identifier: GPL-2.0-or-later
import { chooseBackup } from "../client/backups.ts";
import { listBackups, PARALLEL_LISTS } from "../client/backup_lists.ts";
import { backupsOf, nameInBackup, trashOf } from "../client/backup_owners.ts";
import type { Cluster } from "../../../client/cluster.ts";
import { readAs } from "../../../client/read.ts";
import type { Named } from "../../../client/resolve.ts";
import { requestFor } from "../../../client/routes.ts";
import { VirtxError } from "../../../model/error.ts";
import { changeEach } from "../../../cli/changes/bulk.ts";
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { counted, nameList } from "../../../cli/output/human.ts";
import { ownersOf } from "../client/owner_names.ts";
import { selectVms } from "../../../cli/changes/select.ts";
import { mapConcurrently } from "../../../std/concurrently.ts";

/** `backup verify`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const cluster = await context.cluster();
  const refs = input.words("vm");
  const name = input.string("backup");
  if (name !== undefined && refs.length !== 1) throw new VirtxError("invalid", "--backup needs a VM");
  const vms = input.flag("selector")
    ? await selectedOwners(context, input)
    : refs.length > 0
    ? await namedOwners(cluster, refs, name)
    : await allOwners(cluster);
  if (vms.length === 0 && !context.options.quiet) context.err.line("No backups.");
  let isRestorable = true;
  const exitCode = await changeEach({ context, input, cluster, vms, parallel: 1 }, (vm) => ({
    vm,
    title: `Verifying the backups of ${vm.name}`,
    ...requestFor("POST /vms/{uuid}/backups/verify", { uuid: vm.uuid, query: { name } }),
    done: (result, warning) => {
      const { verified, unchecked, unrestorable = [] } = readAs("BackupVerification", result);
      isRestorable &&= unrestorable.length === 0;
      const rest = unchecked.length > 0 ? `; without checksums: ${unchecked.join(", ")}` : "";
      return `${counted(verified.length, "backup")} verified${rest}${warning && `; ${warning}`}`;
    },
    details: (result) =>
      result === undefined
        ? { verified: null, unchecked: null, unrestorable: null }
        : { unrestorable: null, ...readAs("BackupVerification", result) },
    begun: "verifying",
  }));
  return exitCode === ExitCode.ok && !isRestorable ? ExitCode.refused : exitCode;
}

async function allOwners(cluster: Cluster): Promise<readonly Named[]> {
  const [backups, vms, trash] = await Promise.all([listBackups(cluster), cluster.vms(), trashOf(cluster)]);
  return ownersOf(backups, nameInBackup, { vms, trash }).filter(({ backups }) => backups.length > 0);
}

async function namedOwners(
  cluster: Cluster,
  refs: readonly string[],
  name?: string,
): Promise<readonly Named[]> {
  const owners = new Map<string, Named>();
  for (const ref of refs) {
    const { vm, backups } = await backupsOf(cluster, ref, { names: [name] });
    chooseBackup(backups, vm, name);
    owners.set(vm.uuid, vm);
  }
  return [...owners.values()];
}

/** The selected VMs that have backups. */
async function selectedOwners(context: Context, input: Input): Promise<readonly Named[]> {
  const { cluster, vms } = await selectVms(context, input);
  const latest = await mapConcurrently(
    PARALLEL_LISTS,
    vms,
    ({ uuid }) => listBackups(cluster, { uuid, only: {} }),
  );
  const others = vms.filter((_, at) => latest[at]?.length === 0);
  if (others.length > 0 && !context.options.quiet) context.err.line(`Without backups: ${nameList(others)}.`);
  return vms.filter((_, at) => latest[at]?.length);
}
