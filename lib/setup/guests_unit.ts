// SPDX-License-Identifier: GPL-2.0-or-later
/** The unit that shuts the guests down with their host. */
import { AGENT_SERVICE } from "../model/network_agent.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { READABLE } from "./changed_files.ts";
import { isOurUnit, PACKAGED_NAMES, UNIT_MARK } from "./service_unit.ts";
import type { SetupTools } from "./setup_tools.ts";

export const GUESTS_SERVICE = "virtxd-guests";
/** How to make it active. */
export const START_GUESTS_SERVICE =
  `systemctl start ${GUESTS_SERVICE}; if that unit is missing, run virtxd init, join or install again`;
const FILE = `${GUESTS_SERVICE}.service`;
const OWN_UNITS = "/etc/systemd/system";
export const PACKAGED_UNITS = "/usr/lib/systemd/system";

/**
 * Where the unit is below a directory of units, and the link by which each start of virtxd starts it. Unlike
 * a line in virtxd's own unit, a package's link also counts on hosts that have that unit in /etc.
 */
export function guestsUnitPaths(directory: string): { readonly unit: string; readonly link: string } {
  return { unit: `${directory}/${FILE}`, link: `${directory}/virtxd.service.wants/${FILE}` };
}

/**
 * What guests need until they have ended. systemd stops units in the reverse of their order, and ignores
 * those that a host lacks. An order through a unit that is not active does not count, so each one is named.
 */
const NEEDED: readonly (readonly string[])[] = [
  // libvirt orders the scope of each QEMU before this target (virSystemdCreateMachine).
  ["virt-guest-shutdown.target", "systemd-machined.service", "dbus.service"],
  // It then finds no guest that it could save, and start again past virtxd's checks.
  ["libvirt-guests.service"],
  ["libvirtd", "virtqemud", "virtproxyd", "virtlogd", "virtlockd"].map(service),
  ["virtnetworkd", "virtnwfilterd", "virtnodedevd", "virtsecretd", "virtstoraged"].map(service),
  ["virtxd", AGENT_SERVICE, "serf", "sanlock", "wdmd"].map(service),
  ["network.target", "network-online.target", "local-fs.target", "remote-fs.target", "vms.mount"],
  ["iscsid", "iscsi", "open-iscsi", "multipathd", "blk-availability"].map(service),
  // The host may serve its own storage.
  ["nfs-server.service", "ceph.target"],
];

function service(name: string): string {
  return `${name}.service`;
}

/**
 * It requires no other unit, so no restart of one reaches it. Its time limit leaves room for the longest
 * guest-shutdown-timeout, within the 30 minutes after which systemd forces a shutdown. It has no sandbox,
 * because setting one up could wait for a mount that hangs.
 * @param mark its first words
 */
export function guestsUnit(program: string, mark: string = UNIT_MARK): string {
  return `${mark} To change it: systemctl edit ${GUESTS_SERVICE}
[Unit]
Description=Shutdown of virtxd's guests with their host
Wants=virt-guest-shutdown.target
${NEEDED.map((units) => `After=${units.join(" ")}`).join("\n")}

[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/true
ExecStop=${program} --stop-guests
TimeoutStopSec=27min
LimitCORE=0
`;
}

/**
 * Writes the unit, unless the package has it. An administrator's stays.
 * @returns whether something has changed. That takes effect when virtxd next starts
 */
export async function renewGuestsUnit(tools: SetupTools, program: string): Promise<boolean> {
  const { files, report } = tools;
  const isPackaged = PACKAGED_NAMES.includes(program) &&
    await readIfAny(guestsUnitPaths(PACKAGED_UNITS).unit) !== undefined;
  if (isPackaged) return await removeGuestsUnit(tools);
  const { unit, link } = guestsUnitPaths(OWN_UNITS);
  const old = await readIfAny(unit);
  if (old !== undefined && !isOurUnit(old)) return false;
  const isWritten = await files.write(unit, guestsUnit(program), READABLE);
  const isLinked = await files.link(unit, link);
  if (isWritten || isLinked) report.step("wrote", unit, "the shutdown of guests with this host");
  return isWritten || isLinked;
}

/** Whether {@link renewGuestsUnit} has written the unit. */
async function hasOwnGuestsUnit(): Promise<boolean> {
  return isOurUnit(await readIfAny(guestsUnitPaths(OWN_UNITS).unit) ?? "");
}

/** Takes back what {@link renewGuestsUnit} has written. Returns whether there was something. */
export async function removeGuestsUnit({ files }: SetupTools): Promise<boolean> {
  const { unit, link } = guestsUnitPaths(OWN_UNITS);
  if (!await hasOwnGuestsUnit()) return false;
  await files.remove(link);
  await files.remove(unit);
  return true;
}
