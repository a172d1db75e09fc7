// SPDX-License-Identifier: GPL-2.0-or-later
import { nameList } from "../cli/output/human.ts";
import { Cluster } from "../client/cluster.ts";
import { DEFAULT_ENDPOINTS } from "../client/endpoint.ts";
import { Server } from "../client/server.ts";
import { DEFAULT_CONFIG_PATH } from "../daemon/settings.ts";
import { HostState } from "../model/enums.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { AGENT_SERVICE } from "../model/network_agent.ts";
import { AuthorityFile } from "../pki/authority_file.ts";
import { NO_HOLDER } from "../pki/ca_state.ts";
import { LibvirtFiles } from "../pki/libvirt_files.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { PRIVATE, READABLE } from "./changed_files.ts";
import { withoutOurLines } from "./daemon_settings.ts";
import { requireRoot } from "./examination.ts";
import { GUESTS_SERVICE, removeGuestsUnit } from "./guests_unit.ts";
import { removeLeases } from "./lease_setup.ts";
import { servingDaemon } from "./libvirt_setup.ts";
import { GROUP_FILE, LEAVING } from "./membership.ts";
import { PKI_DIRECTORY, readCredentials } from "./own_credentials.ts";
import { wasUndone } from "./joint_change.ts";
import { NETWORK_UNIT_PATH } from "./network_unit.ts";
import type { Report } from "./report.ts";
import { SERF_UNIT_PATH } from "./serf_unit.ts";
import { isOurUnit, isSingleHost, UNIT_PATH } from "./service_unit.ts";
import { allOrNothing, type SetupTools } from "./setup_tools.ts";
import { STATE_DIRECTORY } from "../model/paths.ts";
import { msg } from "../model/message.ts";
import type { Credentials } from "../pki/credentials.ts";
import { releaseStorage } from "./cluster_mark.ts";

/** How long the cluster may take to answer. */
const TIMEOUT_MS = 60_000;

/** What belongs to the membership, beside the credentials and the files of libvirt. The audit trail stays. */
const OURS = [
  "access.json",
  "sessions.json",
  "objects.json",
  "notifications.json",
  "token-use.json",
  "storage.json",
  "seen-definitions.json",
  "seen-journal.json",
]
  .map((name) => `${STATE_DIRECTORY}/${name}`);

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
    await stopServices(tools);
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
    await stopEach(tools, ["virtxd"]);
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

/** Stops these services, and those that virtxd has started. */
async function stopEach({ systemd, report, fault }: SetupTools, services: readonly string[]): Promise<void> {
  if (systemd === undefined) return;
  const agent = await systemd.isEnabled(AGENT_SERVICE) ? [AGENT_SERVICE] : [];
  for (const service of [...services, ...agent]) {
    await systemd.stop(service);
    report.step("stopped", service);
    await fault(service);
  }
  // Its guests keep running, and an undo starts it with virtxd.
  await systemd.pause(GUESTS_SERVICE);
}

async function stopServices(tools: SetupTools): Promise<void> {
  const { systemd, report } = tools;
  if (systemd === undefined) return;
  await stopEach(tools, ["virtxd", "serf"]);
  const libvirt = await servingDaemon(systemd);
  await systemd.startWithoutSocket(libvirt, `${libvirt}-tls.socket`);
  report.step("closed", libvirt, "to other hosts");
}

async function removeFiles(tools: SetupTools, ofLibvirt: readonly string[] = []): Promise<void> {
  const { files, report, fault } = tools;
  await removeGuestsUnit(tools);
  for (const path of [UNIT_PATH, SERF_UNIT_PATH, NETWORK_UNIT_PATH]) {
    const unit = await readIfAny(path);
    if (unit !== undefined && isOurUnit(unit)) await files.remove(path);
  }
  const settings = await readIfAny(DEFAULT_CONFIG_PATH);
  const rest = settings === undefined ? undefined : withoutOurLines(settings);
  if (rest === "") await files.remove(DEFAULT_CONFIG_PATH);
  else if (rest !== undefined) await files.write(DEFAULT_CONFIG_PATH, rest, READABLE);
  for (const path of [...ofLibvirt, ...OURS, GROUP_FILE, "/etc/serf/virtxd.json"]) {
    await files.remove(path);
  }
  for (const directory of [PKI_DIRECTORY, `${STATE_DIRECTORY}/serf`]) await files.removeAll(directory);
  await files.remove(LEAVING);
  report.step("removed", PKI_DIRECTORY, "the certificates and keys of the cluster");
  await fault(PKI_DIRECTORY);
}
