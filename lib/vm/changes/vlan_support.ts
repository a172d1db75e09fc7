// SPDX-License-Identifier: GPL-2.0-or-later
import type { DomainContext } from "../../domain_xml/context.ts";
import { hasFeature } from "../../model/engine_features.ts";
import { NetType } from "../../model/enums.ts";
import { networkOf } from "../../model/network.ts";
import type { Net } from "../../model/vm.ts";
import { type MessageLike, msg } from "../../model/message.ts";

/** Why this host cannot tag the frames of a NIC, or undefined. @param vlanid that of its VM */
export function vlanProblem(net: Net, vlanid: number, context: DomainContext): MessageLike | undefined {
  const vlan = net.vlan ?? vlanid;
  const isTagged = vlan !== 0 || Boolean(net.trunk?.length);
  if (!isTagged || net.nettype !== NetType.bridge || networkOf(net)) return undefined;
  if (
    hasFeature("libvirt_bridge_vlans", context.libvirtVersion) || context.bridgeKind?.(net.name) !== "linux"
  ) return undefined;
  return msg`a VLAN on the Linux bridge "${net.name}" needs libvirt 11 or Open vSwitch. A managed network
    needs neither: run [virtx network create NAME --vlan ${vlan || "ID"} --uplink DEVICE], and connect the NIC
    to it with --net NAME`;
}
