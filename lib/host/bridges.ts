// SPDX-License-Identifier: GPL-2.0-or-later
import type { Libc } from "../posix/libc.ts";

/** Options of {@link isBridge}. */
export interface BridgeOptions {
  /**
   * Whether a bridge of Open vSwitch counts too. The kernel does not distinguish these from other interfaces.
   * So on a host with Open vSwitch, every interface counts. Default: false.
   */
  readonly orSwitch?: boolean;
}

/** Whether this host has a bridge of that name for guests. */
export function isBridge(
  libc: Pick<Libc, "findKernelFile">,
  name: string,
  { orSwitch = false }: BridgeOptions = {},
): boolean {
  const has = (file: string) => libc.findKernelFile(`/sys/class/net/${file}`) !== undefined;
  if (/[\/\0]/.test(name) || name === "..") return false;
  return has(`${name}/bridge/bridge_id`) || orSwitch && has("ovs-system/ifindex") && has(`${name}/ifindex`);
}
