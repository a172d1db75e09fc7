// SPDX-License-Identifier: GPL-2.0-or-later
/** The settings of an `<interface>` (libvirt's formatdomain, "Network interfaces"). */
import { isDeepStrictEqual } from "node:util";
import type { Net } from "../../model/vm.ts";
import { given } from "../../std/given.ts";
import type { XmlNode } from "../xml/document.ts";
import { attribute, child, children, descend, element, integer, type XmlElement } from "../xml/element.ts";

/** The settings as the element has them. `vlan` is always there. */
export type NetSettings = Pick<Net, "link" | "trunk" | "mtu" | "bandwidth" | "queues"> & {
  readonly vlan: number;
};

/** libvirt counts bandwidth in KiB/s. */
const KIB_PER_MIB = 1_024;
const DIRECTIONS = ["inbound", "outbound"];

/** Limits that differ by direction are of other tools, and are left out. */
export function readNetSettings(node: XmlElement): NetSettings {
  const tags = children(child(node, "vlan"), "tag");
  const isTrunk = tags.length > 1 || attribute(child(node, "vlan"), "trunk") === "yes";
  const native = isTrunk ? tags.find((tag) => attribute(tag, "nativeMode") === "untagged") : tags[0];
  const trunk = tags.filter((tag) => tag !== native).map((tag) => integer(attribute(tag, "id")) ?? 0);
  const [inbound, outbound] = DIRECTIONS.map((way) =>
    integer(attribute(descend(node, "bandwidth", way), "average"))
  );
  return {
    vlan: integer(attribute(native, "id")) ?? 0,
    ...given({
      link: attribute(child(node, "link"), "state") === "down" ? "down" as const : undefined,
      trunk: trunk.length > 0 ? trunk : undefined,
      mtu: integer(attribute(child(node, "mtu"), "size")) || undefined,
      bandwidth: inbound && inbound === outbound ? Math.ceil(inbound / KIB_PER_MIB) : undefined,
      queues: integer(attribute(child(node, "driver"), "queues")) || undefined,
    }),
  };
}

/**
 * Changes what differs. If the network does not support VLANs, libvirt refuses to start the guest. Without
 * the tag, the guest would be on a network that its owner did not choose.
 */
export function writeNetSettings(
  node: XmlNode,
  { link, vlan, trunk, mtu, bandwidth }: NetSettings,
): void {
  const before = readNetSettings(node);
  const put = (name: string, fresh: XmlElement | undefined) =>
    fresh ? node.put(node.child(name), fresh) : node.remove(node.child(name));
  if (!isDeepStrictEqual([before.vlan, before.trunk], [vlan, trunk])) put("vlan", vlanElement(vlan, trunk));
  if (before.link !== link) put("link", link && element("link", { state: link }));
  if (before.mtu !== mtu) put("mtu", mtu ? element("mtu", { size: mtu }) : undefined);
  if (before.bandwidth !== bandwidth) {
    const limits = DIRECTIONS.map((way) => element(way, { average: (bandwidth ?? 0) * KIB_PER_MIB }));
    put("bandwidth", bandwidth ? element("bandwidth", {}, limits) : undefined);
  }
}

/** libvirt has to be told that a bridge is one of Open vSwitch. With the wrong kind, no guest starts. */
export function writePort(node: XmlNode, bridge: "linux" | "switch" | undefined): void {
  const port = node.child("virtualport");
  if (bridge === "switch" && port === undefined) node.append(element("virtualport", { type: "openvswitch" }));
  if (bridge === "linux" && attribute(port, "type") === "openvswitch") node.remove(port);
}

/** The `<vlan>` of an interface, or undefined if it is in none. */
export function vlanElement(vlan: number, trunk?: readonly number[]): XmlElement | undefined {
  const native = vlan === 0 ? undefined : element("tag", { id: vlan, nativeMode: trunk && "untagged" });
  if (trunk === undefined) return native && element("vlan", {}, native);
  return element("vlan", { trunk: "yes" }, native, trunk.map((id) => element("tag", { id })));
}
