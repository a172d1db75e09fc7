// SPDX-License-Identifier: GPL-2.0-or-later
import type { Libc } from "../posix/libc.ts";

/** Options of {@link isBridge}. */
export interface BridgeOptions {
  /**
   * Whether every interface counts on a host with Open vSwitch. The kernel does not distinguish its bridges
   * from other interfaces, and its sockets may be elsewhere. Default: false.
   */
  readonly orSwitch?: boolean;
}

/** Whether this host has a bridge of that name for guests. */
export function isBridge(
  libc: Pick<Libc, "findKernelFile" | "kernelNames">,
  name: string,
  { orSwitch = false }: BridgeOptions = {},
): boolean {
  const has = (file: string) => libc.findKernelFile(`/sys/class/net/${file}`) !== undefined;
  if (/[\/\0]/.test(name) || name === "..") return false;
  return has(`${name}/bridge/bridge_id`) || isSwitch(libc, name) ||
    orSwitch && has("ovs-system/ifindex") && has(`${name}/ifindex`);
}

/** The names of the bridges that this host surely has. */
export function bridgesOf(libc: Pick<Libc, "findKernelFile" | "kernelNames">): readonly string[] {
  return libc.kernelNames("/sys/class/net").filter((name) => isBridge(libc, name)).sort();
}

/** The physical NICs and the bonds of this host. */
export function uplinksOf(libc: Pick<Libc, "findKernelFile" | "kernelNames">): readonly string[] {
  return libc.kernelNames("/sys/class/net").filter((name) =>
    ["device/uevent", "bonding/mode"].some((file) =>
      libc.findKernelFile(`/sys/class/net/${name}/${file}`) !== undefined
    )
  ).sort();
}

/** Whether a bridge is surely one of Open vSwitch, which has a socket for each (ovs-ofctl(8)). */
export function isSwitch(libc: Pick<Libc, "kernelNames">, name: string): boolean {
  return libc.kernelNames("/run/openvswitch").includes(`${name}.mgmt`);
}
