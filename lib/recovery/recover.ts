// SPDX-License-Identifier: GPL-2.0-or-later
import { counted } from "../cli/output/human.ts";
import { Printer } from "../cli/output/printer.ts";
import { sanitize } from "../cli/output/sanitize.ts";
import type { Column } from "../cli/output/table.ts";
import type { Terminal } from "../cli/output/terminal.ts";
import { requestFor } from "../client/routes.ts";
import { HostState } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import type { Backup } from "../pki/backup.ts";
import { onStorage } from "../posix/storage_error.ts";
import { ownAddresses } from "../posix/this_machine.ts";
import type { Tree } from "../posix/tree.ts";
import { newSerfKey } from "../serf/keyring.ts";
import { listed } from "../std/listed.ts";
import { readMark } from "../setup/cluster_mark.ts";
import { examineHost, type HostPlan } from "../setup/examination.ts";
import { beginCluster, withSigningAuthority } from "../setup/init.ts";
import { readCredentials } from "../setup/own_credentials.ts";
import { awaitCluster } from "../setup/readiness.ts";
import { Report } from "../setup/report.ts";
import { restoredAccessNotice, storedAccessList } from "../setup/restored_access.ts";
import type { SetupOptions } from "../setup/setup_arguments.ts";
import { onSharedStorage } from "../setup/shared_files.ts";
import { signHarmlessDefinitions } from "./foreign_definitions.ts";
import { attempt, withLocalCluster } from "./local_cluster.ts";
import { OldLeases } from "./old_leases.ts";
import { readPlan, type RecoveryPlan, writePlan } from "./plan.ts";
import { prepareStorage } from "./preparation.ts";
import { requireNoLife } from "./signs_of_life.ts";
import { type FoundVm, type Survey, survey } from "./survey.ts";

/** What `virtxd recover` gets from its user. */
export interface RecoveryRequest extends SetupOptions {
  readonly backup: Backup | undefined;
  /** Asks a question whose answer is yes or no. */
  readonly confirm: (question: string) => Promise<boolean>;
}

const VM_COLUMNS: readonly Column<FoundVm>[] = [
  { heading: "VM", text: ({ name }) => name },
  { heading: "HOST", text: ({ host }) => host },
  { heading: "RAN", text: ({ ran }) => ran ? "yes" : "no" },
  { heading: "HA", text: ({ policy }) => policy ? "yes" : "no" },
  { heading: "NOTES", text: ({ notes }) => notes.join("; ") },
];

/**
 * `virtxd recover`: begins a cluster on the storage of one whose hosts are all lost. This host takes all VMs
 * over, and starts none. Can be repeated, also after an interruption.
 * @returns whether all VMs were taken over
 * @throws VirtxError
 */
export async function recover(request: RecoveryRequest, out: Terminal): Promise<boolean> {
  const report = new Report(out);
  const host = await examineHost(request);
  // The old hosts have the old key of Serf, and must not find this cluster if they return.
  const backup = request.backup &&
    { ...await withSigningAuthority(request.backup), serfKeys: [newSerfKey()], members: [] };
  const storage = { list: backup && await storedAccessList(), isCopy: true };
  return await onSharedStorage(async (tree) => {
    const earlier = await readPlan(tree);
    const plan = earlier?.host === host.uuid && earlier.isPrepared
      ? earlier
      : await onStorage("Cannot recover", () => declareGone({ tree, host, earlier, request, out }));
    if (plan === undefined) return false;
    report.line(`Setting up ${host.name} at ${host.address} as the first host of the cluster`);
    if (!await beginCluster(host, report, { backup })) {
      report.manualStart(host.program);
      report.line("Then repeat this command.");
    }
    await awaitCluster(1);
    const credentials = await readCredentials();
    const old = plan.hosts.map(({ uuid }) => uuid);
    if (plan.isForeign && credentials) await signHarmlessDefinitions(tree, old, credentials);
    const isWhole = await takeOver(plan, report);
    explain(plan, report);
    if (backup && credentials) {
      for (const line of restoredAccessNotice(backup, storage, credentials)) report.line(line);
    }
    return isWhole;
  });
}

/** Shows what the storage has, and makes it ready. Returns undefined if the user does not agree. */
async function declareGone({ tree, host, earlier, request, out }: {
  readonly tree: Tree;
  readonly host: HostPlan;
  readonly earlier: RecoveryPlan | undefined;
  readonly request: RecoveryRequest;
  readonly out: Terminal;
}): Promise<RecoveryPlan | undefined> {
  if (await readCredentials() !== undefined) {
    throw new VirtxError(
      "conflict",
      "this host is in a cluster. There, virtx vm register takes over the VMs of a host that is lost",
    );
  }
  const found = await survey(tree, host.uuid, earlier);
  if (found.hosts.length === 0) {
    throw new VirtxError("not_found", "no host has used the storage at /vms. Is the copy mounted there?");
  }
  await show(found, request.backup !== undefined, out);
  const own = new Set(ownAddresses().map(({ address }) => address));
  const addresses = [...new Set([(await readMark())?.address ?? [], request.backup?.members ?? []].flat())]
    .filter((address) => !own.has(address));
  const leases = await OldLeases.read(tree);
  await requireNoLife({ tree, found, leases, addresses }, new Report(out));
  const names = sanitize(listed(found.hosts.map(({ name }) => name)));
  if (!await request.confirm(`No old host shows a heartbeat. Are ${names} off, and gone permanently?`)) {
    return undefined;
  }
  // The question may have waited for long.
  if ((await leases.renewed()).length > 0) {
    throw new VirtxError("host_alive", "an old host has just come back");
  }
  const vms = found.vms.map(({ files: _files, notes: _notes, ...vm }) => vm);
  const plan = {
    host: host.uuid,
    isForeign: request.backup === undefined,
    isPrepared: false,
    hosts: found.hosts,
    vms,
  };
  await writePlan(tree, plan);
  await prepareStorage(tree, plan, leases);
  await writePlan(tree, { ...plan, isPrepared: true });
  return plan;
}

async function show({ hosts, vms, unfinished }: Survey, hasBackup: boolean, out: Terminal): Promise<void> {
  const names = sanitize(hosts.map(({ name }) => name).join(", "));
  out.line(
    `The storage at /vms has ${counted(vms.length, "VM")} of ${counted(hosts.length, "host")}: ${names}`,
  );
  out.line();
  if (vms.length > 0) {
    out.line(await new Printer(out, { kind: "wide" }, true).table({ columns: VM_COLUMNS }, vms));
  }
  if (unfinished > 0) {
    out.line(`Changes and migrations that were in progress, and stay unfinished: ${unfinished}`);
  }
  if (hasBackup) return;
  out.line("Without --restore and a file of virtx cluster backup, the cluster gets a new CA:");
  out.line("its tokens and secrets end, and VMs with LUNs or devices of a host have to be defined by hand.");
}

/** The VMs come first: what a removed host has signed is trusted less. Returns whether all has worked. */
async function takeOver({ host, hosts, vms }: RecoveryPlan, report: Report): Promise<boolean> {
  return await withLocalCluster(async (cluster) => {
    const results: boolean[] = [];
    const active = new Set(
      (await cluster.hosts({ cstate: String(HostState.active) })).map(({ uuid }) => uuid),
    );
    const moved = (await cluster.vms()).filter((vm) => vm.host !== host && active.has(vm.host));
    for (const { uuid, name } of vms) {
      if (moved.some((vm) => vm.uuid === uuid)) continue; // since an earlier attempt
      const register = () => cluster.change(requestFor("PUT /vms/{uuid}/register", { uuid, body: { host } }));
      results.push(await attempt(report, "took", `VM ${name}`, register));
    }
    const { items: devices } = await cluster.call("GET /fence-devices");
    for (const { uuid, name } of hosts.filter(({ uuid }) => !active.has(uuid))) {
      results.push(
        await attempt(report, "removed", `host ${name}`, async () => {
          if (devices.some(({ host }) => host === uuid)) {
            await cluster.call("DELETE /hosts/{uuid}/fence-device", { uuid });
          }
          await cluster.call("DELETE /hosts/{uuid}", { uuid, query: { force: true } });
        }),
      );
    }
    return results.every(Boolean);
  });
}

function explain({ vms }: RecoveryPlan, report: Report): void {
  report.line();
  report.line("No VM is running, and none starts automatically. Next:");
  report.line("  virtx host invite        prints the command for each further host");
  report.line("  virtx vm list            shows the VMs; virtx vm update changes what differs at this site");
  const waiting = counted(vms.filter(({ ran }) => ran).length, "VM");
  report.line(`  virtxd recover --start   starts the ${waiting} that ran, and restores high availability`);
}
