// SPDX-License-Identifier: GPL-2.0-or-later
/** The steps that undo a host's setup, for `virtxd leave` and `virtxd uninstall`. */
import { DEFAULT_CONFIG_PATH } from "../daemon/settings.ts";
import { AGENT_SERVICE } from "../model/network_agent.ts";
import { STATE_DIRECTORY } from "../model/paths.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { READABLE } from "./changed_files.ts";
import { withoutOurLines } from "./daemon_settings.ts";
import { GUESTS_SERVICE, removeGuestsUnit } from "./guests_unit.ts";
import { servingDaemon } from "./libvirt_setup.ts";
import { GROUP_FILE, LEAVING } from "./membership.ts";
import { NETWORK_UNIT_PATH } from "./network_unit.ts";
import { PKI_DIRECTORY } from "./own_credentials.ts";
import { SERF_UNIT_PATH } from "./serf_unit.ts";
import { isOurUnit, UNIT_PATH } from "./service_unit.ts";
import type { SetupTools } from "./setup_tools.ts";

/** What belongs to the membership, beside the credentials and the files of libvirt. The audit trail stays. */
const OURS = [
  "access.json",
  "sessions.json",
  "objects.json",
  "notifications.json",
  "token-use.json",
  "storage.json",
  "host-uuid",
  "seen-definitions.json",
  "seen-journal.json",
]
  .map((name) => `${STATE_DIRECTORY}/${name}`);

/** Stops virtxd for good, and the services that it has started. */
export async function stopVirtxd(tools: SetupTools): Promise<void> {
  const { systemd } = tools;
  if (systemd === undefined) return;
  await stopIfThere(tools, "virtxd");
  await stopIfThere(tools, AGENT_SERVICE);
  // Its guests keep running, and an undo starts it with virtxd.
  await systemd.pause(GUESTS_SERVICE);
}

/** Stops Serf, and closes libvirt's port. */
export async function closeCluster(tools: SetupTools): Promise<void> {
  const { systemd, report } = tools;
  if (systemd === undefined) return;
  await stopIfThere(tools, "serf");
  const libvirt = await servingDaemon(systemd);
  await systemd.startWithoutSocket(libvirt, `${libvirt}-tls.socket`);
  report.step("closed", libvirt, "to other hosts");
}

/** An interrupted run may have removed the unit already. */
async function stopIfThere({ systemd, report, fault }: SetupTools, service: string): Promise<void> {
  if (!await systemd?.isOpen(service)) return;
  await systemd?.stop(service);
  report.step("stopped", service);
  await fault(service);
}

/** @param ofLibvirt its certificates, which only the hosts of a cluster have */
export async function removeFiles(tools: SetupTools, ofLibvirt: readonly string[] = []): Promise<void> {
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
