// SPDX-License-Identifier: GPL-2.0-or-later
/** The host's UUID in the configuration of the libvirt daemon that runs VMs. */

/** The daemons that can run VMs. virtqemud runs them on hosts where each driver has its own daemon. */
export type VmDaemon = "libvirtd" | "virtqemud";

/** The configuration file of a daemon of libvirt. */
export function configurationOf(daemon: string): string {
  return `/etc/libvirt/${daemon}.conf`;
}

/**
 * The UUID in the text of a configuration file, or undefined if it has none. Of several lines the first
 * counts (virConfGetValue).
 */
export function configuredHostUuid(text: string): string | undefined {
  return /^[ \t]*host_uuid[ \t]*=[ \t]*(["'])(.*?)\1/m.exec(text)?.[2];
}

/**
 * The UUID in the text of a configuration file if it differs from the one that libvirt has now. It counts
 * from libvirt's next start.
 */
export function pendingHostUuid(text: string, now: string): string | undefined {
  const plain = (uuid: string) => uuid.replaceAll("-", "").toLowerCase(); // libvirt accepts it so as well
  const configured = configuredHostUuid(text);
  return configured === undefined || plain(configured) === plain(now) ? undefined : configured;
}

/**
 * The command with which an administrator sets the UUID in a configuration file. It removes earlier lines,
 * and works even if the file does not end with a line break.
 */
export function setHostUuid(uuid: string, path: string): string {
  return `sed -i -e '$a host_uuid = "${uuid}"' -e '/^[[:blank:]]*host_uuid/d' ${path}`;
}

/** The commands that give a host another UUID, whichever daemon runs its VMs. */
export function changeHostUuid(uuid: string): string {
  return "d=libvirtd; systemctl is-active --quiet virtqemud.socket && d=virtqemud; " +
    `${setHostUuid(uuid, configurationOf("$d"))} && systemctl restart $d`;
}
