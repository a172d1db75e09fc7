// SPDX-License-Identifier: GPL-2.0-or-later
import type { Libc } from "../posix/libc.ts";
import type { Problem } from "../setup/problems.ts";

/** NET_ADDR_SET of linux/netdevice.h: an administrator or a program has chosen the address. */
const CHOSEN = "3";

/**
 * Bridges whose hardware address changes with the VMs on them. A bridge without a chosen address takes the
 * lowest one of its ports. If that is a guest's, and the guest migrates, two hosts look like one.
 */
export function bridgeProblems(libc: Pick<Libc, "findKernelFile">): readonly Problem[] {
  const interfaces = (libc.findKernelFile("/proc/net/dev") ?? "").matchAll(/^ *(\S+):/gm);
  const names = Array.from(interfaces, ([, name = ""]) => name);
  const read = (name: string, file: string) => libc.findKernelFile(`/sys/class/net/${name}/${file}`)?.trim();
  const isGuest = (name: string) => read(name, "tun_flags") !== undefined;
  const isIn = (bridge: string) => (name: string) =>
    read(name, "master/uevent")?.split("\n").includes(`INTERFACE=${bridge}`) ?? false;
  const unstable = names.filter((name) =>
    read(name, "bridge/bridge_id") !== undefined && read(name, "addr_assign_type") !== CHOSEN &&
    names.filter(isIn(name)).every(isGuest)
  );
  return unstable.map((name) => ({
    what: `The bridge ${name} has no NIC in it, so its MAC address changes with the VMs on it`,
    todo: `ip link set ${name} address ${read(name, "address")}, and the same address in its configuration`,
  }));
}
