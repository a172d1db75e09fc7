// SPDX-License-Identifier: GPL-2.0-or-later
import { nameList } from "../cli/output/human.ts";
import { Cluster } from "../client/cluster.ts";
import { DEFAULT_ENDPOINTS } from "../client/endpoint.ts";
import { Server } from "../client/server.ts";
import { HostState } from "../model/enums.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { AuthorityFile } from "../pki/authority_file.ts";
import { NO_HOLDER } from "../pki/ca_state.ts";
import { LibvirtFiles } from "../pki/libvirt_files.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { PRIVATE } from "./changed_files.ts";
import { requireRoot } from "./examination.ts";
import { closeCluster, removeFiles, stopVirtxd } from "./host_removal.ts";
import { removeLeases } from "./lease_setup.ts";
import { LEAVING } from "./membership.ts";
import { PKI_DIRECTORY, readCredentials } from "./own_credentials.ts";
import { wasUndone } from "./joint_change.ts";
import type { Report } from "./report.ts";
import { isSingleHost } from "./service_unit.ts";
import { allOrNothing } from "./setup_tools.ts";
import { msg } from "../model/message.ts";
import type { Credentials } from "../pki/credentials.ts";
import { releaseStorage } from "./cluster_mark.ts";

/** How long the cluster may take to answer. */
const TIMEOUT_MS = 60_000;

/**
 * `virtxd leave`: takes this host out of its cluster for good. The others forget it and refuse its
 * certificate, and it is as before `virtxd join`. Can be repeated after an interruption.
 * @throws VirtxError; nothing has changed then
 */
export async function leave(report: Report): Promise<void> {
  requireRoot();
  const credentials = await readCredentials();
  if (credentials === undefined) throw new VirtxError("conflict", "This host is not in a secure cluster");
  const isLetGo = await readIfAny(LEAVING) !== undefined || await wasUndone(credentials.cluster);
  if (await isSingleHost()) return await giveUpOwnCa(report, credentials, isLetGo);
  const isHolder = await new AuthorityFile(PKI_DIRECTORY).read() !== undefined;
  if (!isLetGo) {
    await askVirtxd((cluster) => requireSigner(cluster, { self: credentials.host, isHolder }));
    await askVirtxd((cluster) => requireNoVms(cluster, credentials.host));
  }
  const hasSystemd = await allOrNothing(report, async (tools) => {
    if (!isLetGo) {
      await askVirtxd((cluster) =>
        cluster.call("DELETE /hosts/{uuid}", { uuid: credentials.host, query: { leaving: true } })
      );
      await tools.files.write(LEAVING, "", PRIVATE);
    }
    await tools.fault(LEAVING);
    await stopVirtxd(tools);
    await closeCluster(tools);
    await removeLeases(tools);
    await removeFiles(tools, await new LibvirtFiles().paths());
    return tools.systemd !== undefined;
  });
  report.line();
  if (!hasSystemd) report.line("There is no systemd here, so stop virtxd and Serf yourself.");
  report.line("This host has left. The other hosts stop listing it within a minute.");
  if (isHolder) {
    report.line("It held the cluster CA, so they rotate that. Then make a new virtx cluster backup.");
  }
}

/** Undoes `virtxd install --web`, so that the host can join a cluster. */
async function giveUpOwnCa(report: Report, credentials: Credentials, isResumed: boolean): Promise<void> {
  if (!isResumed) {
    await askVirtxd(async (cluster) => {
      await requireNoVms(cluster, credentials.host);
      if ((await cluster.call("GET /cluster/ca")).backup?.current) return;
      throw new VirtxError(
        "conflict",
        "Only this host has the key to its secrets, such as the passwords of off-site backups. Save it " +
          "first: virtx cluster backup FILE",
      );
    });
  }
  await allOrNothing(report, async (tools) => {
    await tools.files.write(LEAVING, "", PRIVATE);
    await stopVirtxd(tools);
    await removeFiles(tools);
    await releaseStorage(credentials.cluster);
  });
  report.line();
  report.line("This host has given up its CA and tokens. Mount a cluster's storage, and run virtxd join.");
}

/**
 * @throws VirtxError conflict if no other active host has the cluster's authority, which ends this one's
 * certificate
 */
async function requireSigner(
  cluster: Cluster,
  { self, isHolder }: { readonly self: string; readonly isHolder: boolean },
): Promise<void> {
  const hosts = await cluster.hosts();
  if (hosts.some(({ uuid, signer, cstate }) => signer && uuid !== self && cstate === HostState.active)) {
    return;
  }
  throw new VirtxError(
    "conflict",
    isHolder
      ? "This host has the cluster CA, and no other active host does. Share it first: virtx ca set --auto"
      : msg`Cannot revoke this host's certificate: ${NO_HOLDER}`,
  );
}

/** @throws VirtxError conflict */
async function requireNoVms(cluster: Cluster, host: string): Promise<void> {
  const vms = await cluster.vms({ host });
  if (vms.length === 0) return;
  throw new VirtxError(
    "conflict",
    `There are VMs on this host: ${nameList(vms)}. Move them with virtx vm migrate, or delete them`,
  );
}

/** @throws VirtxError unavailable if virtxd does not run here */
async function askVirtxd(ask: (cluster: Cluster) => Promise<unknown>): Promise<void> {
  using server = new Server({
    endpoints: DEFAULT_ENDPOINTS,
    signal: AbortSignal.timeout(TIMEOUT_MS),
    headers: {},
  });
  try {
    await ask(new Cluster(server));
  } catch (error) {
    if (!(error instanceof VirtxError) || error.code !== "no_server") throw error;
    const what = `virtxd must be running: ${errorMessage(error)}`;
    throw new VirtxError("unavailable", `${what}. If it cannot, run virtx host remove on another host`);
  }
}
