// SPDX-License-Identifier: GPL-2.0-or-later
import { given } from "../../std/given.ts";
import type { Segment } from "../access/network_grant.ts";
import { networkOf } from "../network.ts";
import type { Net } from "../vm.ts";

/**
 * A NIC on another network, with its MAC address and the settings that this kind of network can have. The
 * caller decides whether its fixed addresses are usable there.
 * @param vlanid that of its VM
 */
export function movedNet(net: Net, target: Segment, vlanid: number): Net {
  const { ip, extra_ips, firewall, vlan, trunk, mtu, ...common } = net;
  const settings = networkOf(target)
    ? given({ vlan: vlanid === 0 ? undefined : 0, ip, extra_ips, firewall })
    : given({ vlan, trunk, mtu });
  return { ...common, ...settings, ...target };
}

export function isSameNetwork(one: Segment, other: Segment): boolean {
  return one.name === other.name && one.nettype === other.nettype;
}
