// SPDX-License-Identifier: GPL-2.0-or-later
import { DEFAULT_CONFIG_PATH, DEFAULT_SOCKET_GROUP } from "../daemon/settings.ts";
import { VirtxError } from "../model/error.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { type Credentials, CredentialStore } from "../pki/credentials.ts";
import { newSerfKey } from "../serf/keyring.ts";
import { PRIVATE, READABLE } from "./changed_files.ts";
import type { HostPlan } from "./examination.ts";
import { renewGuestsUnit } from "./guests_unit.ts";
import { servingDaemon, tcpSocket, writeLibvirtFiles } from "./libvirt_setup.ts";
import { awaitListener, SERF_RPC } from "./listening.ts";
import { renewNetworkUnit } from "./network_unit.ts";
import { SERF_FILES, serfSettings } from "./serf_settings.ts";
import { SERF_UNIT_PATH } from "./serf_unit.ts";
import { isOurUnit, PACKAGED_UNIT_PATH, UNIT_PATH } from "./service_unit.ts";
import type { SetupTools } from "./setup_tools.ts";
import type { Systemd } from "./systemd.ts";
import { STATE_DIRECTORY } from "../model/paths.ts";
import { PKI_DIRECTORY, readCredentials } from "./own_credentials.ts";
import { openFirewalld } from "./firewalld.ts";

/** Exists from the first change of a file until the services have been restarted. */
const UNFINISHED = `${STATE_DIRECTORY}/setup-unfinished`;

/**
 * Exists once the cluster lets this host go, so that an interrupted departure can be finished without virtxd.
 */
export const LEAVING = `${STATE_DIRECTORY}/leaving`;

/** Has systemd make the group that may use virtxd, see sysusers.d(5). */
export const GROUP_FILE = "/etc/sysusers.d/virtxd.conf";
/** The text of that file. */
export const GROUP = `g ${DEFAULT_SOCKET_GROUP} -\n`;

/** How long Serf's agent may take to start. */
const SERF_MS = 30_000;

/** What a host needs to know of its cluster. */
export interface Membership {
  readonly credentials: Credentials;
  /** Serf's keys in base64, the one in use first. */
  readonly serfKeys: readonly string[];
  /** Addresses of other members. */
  readonly members: readonly string[];
}

/**
 * Writes everything that makes this host a member. The credentials come last: with them, the host counts as
 * set up. Files that an earlier attempt has written are written again.
 */
export async function writeMembership(
  tools: SetupTools,
  plan: HostPlan,
  { credentials, serfKeys, members }: Membership,
): Promise<void> {
  const { files, report, fault } = tools;
  const wasUnfinished = await isUnfinished();
  let changes = 0;
  const note = async (isNew: boolean, path: string, what: string) => {
    if (isNew) changes++;
    report.step(isNew ? "wrote" : "kept", path, what);
    await fault(path);
  };
  const write = async (path: string, text: string, mode: number, what: string) =>
    await note(await files.write(path, text, mode), path, what);

  await files.write(UNFINISHED, "", PRIVATE);
  await files.remove(LEAVING);
  const rpcKey = (await readIfAny(SERF_FILES.rpcKey))?.trim() || newSerfKey();
  await write(SERF_FILES.keyring, JSON.stringify(serfKeys) + "\n", PRIVATE, "Serf's keys");
  await write(SERF_FILES.rpcKey, `${rpcKey}\n`, PRIVATE, "the key of Serf's agent");
  await write(SERF_FILES.settings, serfSettings(plan.address, members, rpcKey), PRIVATE, "Serf's settings");
  if (plan.serfUnit !== undefined) await write(SERF_UNIT_PATH, plan.serfUnit, READABLE, "Serf's service");
  await write(DEFAULT_CONFIG_PATH, plan.settings, READABLE, "virtxd's settings");
  if (plan.unit !== undefined) await write(UNIT_PATH, plan.unit, READABLE, "virtxd's service");
  else if (await removeOwnUnit(tools)) changes++;
  await renewNetworkUnit(tools, plan.program);
  if (await renewGuestsUnit(tools, plan.program)) changes++;
  await write(GROUP_FILE, GROUP, READABLE, "the group that may use virtxd");
  const link = await linkClient(tools, plan.program);
  if (link !== undefined) await note(true, link, "the command line");

  if (await writeLibvirtFiles(tools, credentials)) changes++;
  await fault("/etc/pki");

  if (await writeCredentials(tools, credentials)) changes++;
  if (changes === 0 && !wasUnfinished) await Deno.remove(UNFINISHED);
}

/** Returns whether they are new. */
export async function writeCredentials(tools: SetupTools, credentials: Credentials): Promise<boolean> {
  const path = `${PKI_DIRECTORY}/host.pem`;
  const isNew = (await readCredentials())?.certificate !== credentials.certificate;
  if (isNew) {
    await requireRestart(tools);
    await tools.files.rememberAll(PKI_DIRECTORY);
    await new CredentialStore(PKI_DIRECTORY).write(credentials);
  }
  tools.report.step(isNew ? "wrote" : "kept", path, "this host's certificate and keys");
  await tools.fault(path);
  return isNew;
}

/** Makes `virtx` beside the executable. Returns its path, or undefined if there is something already. */
export async function linkClient({ files }: SetupTools, program: string): Promise<string | undefined> {
  const [directory, name] = splitPath(program);
  const path = `${directory}/virtx`;
  return await files.link(name, path) ? path : undefined;
}

/** Has the services restarted, whatever else is written. */
export async function requireRestart({ files }: SetupTools): Promise<void> {
  await files.write(UNFINISHED, "", PRIVATE);
}

/** Writes virtxd's unit if it is missing, or if another version of virtxd has written it. */
export async function renewUnit(
  tools: SetupTools,
  { unit, program }: Pick<HostPlan, "unit" | "program">,
): Promise<void> {
  await renewNetworkUnit(tools, program);
  if (await renewGuestsUnit(tools, program)) await requireRestart(tools);
  if (unit === undefined) return void await removeOwnUnit(tools);
  if (await readIfAny(UNIT_PATH) === unit) return;
  await requireRestart(tools);
  await tools.files.write(UNIT_PATH, unit, READABLE);
  tools.report.step("wrote", UNIT_PATH, "virtxd's service");
}

/** Removes a unit of ours, which would hide the package's and its upgrades. Returns whether there was one. */
async function removeOwnUnit(tools: SetupTools): Promise<boolean> {
  if (!isOurUnit(await readIfAny(UNIT_PATH) ?? "")) return false;
  await requireRestart(tools);
  await tools.files.remove(UNIT_PATH);
  // systemctl enable would leave this link dangling.
  const link = "/etc/systemd/system/multi-user.target.wants/virtxd.service";
  if (await Deno.readLink(link).catch(() => undefined) === UNIT_PATH) {
    await tools.files.remove(link);
    await tools.files.link(PACKAGED_UNIT_PATH, link);
  }
  tools.report.step("removed", UNIT_PATH, "the package has virtxd's service");
  return true;
}

/** Whether files were written for which the services have not been restarted. */
async function isUnfinished(): Promise<boolean> {
  return await Deno.stat(UNFINISHED).then(() => true, () => false);
}

/**
 * Starts the services, or restarts them if files have changed. Returns false on a host without systemd, where
 * the administrator has to do it.
 * @throws VirtxError unavailable
 */
export async function startServices(
  tools: SetupTools,
  { replaceInsecure, leases }: Pick<HostPlan, "replaceInsecure" | "leases">,
): Promise<boolean> {
  const { systemd, report, fault } = tools;
  if (systemd === undefined) return false;
  await openFirewalld(tools);
  const haveChanged = await isUnfinished();
  if (haveChanged) await makeGroup(systemd, tools);
  const libvirt = await servingDaemon(systemd);
  // virtproxyd only starts on demand. Without this socket, it could not be given certificates after a boot.
  if (libvirt === "virtproxyd") await systemd.enable("virtproxyd-admin.socket");
  const socket = `${libvirt}-tls.socket`;
  const unwanted = replaceInsecure ? tcpSocket(libvirt) : undefined;
  const isOpen = unwanted !== undefined && await systemd.isOpen(unwanted);
  if (haveChanged || isOpen || !await systemd.isActive(socket)) {
    await systemd.startWithSocket(libvirt, socket, unwanted);
    if (leases && libvirt === "virtproxyd") await systemd.restartIfActive("virtqemud"); // it reads qemu.conf
    report.step("started", libvirt);
    await fault(libvirt);
  } else report.step("kept", libvirt, "the service runs");
  await startInOrder(systemd, tools, ["serf", "virtxd"]);
  return true;
}

/** Like {@link startServices}, on a host without a cluster, which needs virtxd only. */
export async function startAlone(tools: SetupTools): Promise<void> {
  const { systemd } = tools;
  if (systemd === undefined) return;
  if (await isUnfinished()) await makeGroup(systemd, tools);
  await startInOrder(systemd, tools, ["virtxd"]);
}

async function makeGroup(systemd: Systemd, { report }: SetupTools): Promise<void> {
  if (await systemd.makeGroups(GROUP_FILE)) return;
  report.line(`  Only root can use virtxd here, until you run groupadd --system ${DEFAULT_SOCKET_GROUP}`);
}

/** Starts services that do not run, or all of them if files have changed. That finishes the setup. */
async function startInOrder(
  systemd: Systemd,
  { report, fault }: SetupTools,
  services: readonly string[],
): Promise<void> {
  const haveChanged = await isUnfinished();
  for (const service of services) {
    if (!haveChanged && await systemd.isActive(service)) {
      report.step("kept", service, "the service runs");
      continue;
    }
    await systemd.start(service);
    if (service === "serf" && !await awaitListener(SERF_RPC, SERF_MS)) {
      throw new VirtxError("unavailable", "Serf's agent does not answer: journalctl -u serf -n 20 shows why");
    }
    report.step("started", service);
    await fault(service);
  }
  if (haveChanged) await Deno.remove(UNFINISHED);
}

function splitPath(path: string): [directory: string, name: string] {
  const slash = path.lastIndexOf("/");
  return [path.slice(0, slash), path.slice(slash + 1)];
}
