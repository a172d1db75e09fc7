// SPDX-License-Identifier: GPL-2.0-or-later
import { randomBytes, randomInt } from "node:crypto";
import { Subnet } from "../../../model/definition/subnet.ts";
import { given } from "../../../std/given.ts";
import type { Network, NetworkSettings } from "../schema/networks.ts";
import { rangeOf, subnetsOf } from "./addresses.ts";

/** The fields of a request. Those that it omits keep their values. */
export type NetworkRequest = { readonly [Key in keyof NetworkSettings]?: NetworkSettings[Key] | undefined };

export const UNUSABLE = ["0.0.0.0/8", "127.0.0.0/8", "169.254.0.0/16", "224.0.0.0/3", "::/8", "fe00::/7"];

/** Why a network's fields do not go together. */
export function contradiction(network: Network, old?: Network): string | undefined {
  const { driver, vlan, subnet, subnet6, range, gateways, dns, nat, reach } = network;
  const isOverlay = driver === "overlay", v4 = Subnet.parse(subnet), v6 = Subnet.parse(subnet6);
  const fixed = (["driver", "vlan", "subnet", "subnet6"] as const).find((key) =>
    old && old[key] !== network[key]
  );
  if (fixed) return `its ${fixed} cannot be changed; create another network`;
  const uplinks = [...network.uplink ? [network.uplink] : [], ...Object.values(network.uplinks)];
  if (isOverlay && uplinks.length > 0) return "an overlay has no uplink";
  if (!isOverlay && !uplinks.some(Boolean)) return `the ${driver} driver needs an uplink`;
  if ((driver === "vlan") !== (vlan > 0)) return "the vlan driver, and no other, needs a VLAN ID";
  if (!isOverlay && (nat || reach.length > 0)) return "only an overlay has NAT";
  const sources = (network.nat_addresses ?? []).map((text) => new Subnet(text));
  if (!isOverlay && sources.length > 0) return "only an overlay has NAT";
  const unusable = sources.find((source) =>
    [...UNUSABLE, subnet, subnet6].some((text) => Subnet.parse(text)?.overlaps(source))
  );
  if (unusable) return `${unusable} cannot be a NAT address: it is reserved, or in the network's own subnets`;
  if (!isOverlay && network.routed?.length) return "only an overlay can be routed by the hosts";
  if (!v6 && network.routed?.includes("ipv6")) return "it has no IPv6 subnet to route";
  if (isOverlay && gateways.length > 0) return "the gateway of an overlay is always its first address";
  if (!v4) {
    const needsOne = isOverlay || v6 || range || gateways.length + dns.length > 0;
    return needsOne ? "it needs an IPv4 subnet" : undefined;
  }
  if (v4.family !== 4 || v4.prefix < 16 || v4.prefix > 29) return "subnet must be IPv4, from /16 to /29";
  if (v6 && (v6.family !== 6 || v6.prefix !== 64)) return "subnet6 must be an IPv6 /64";
  const subnets = subnetsOf(network);
  const special = subnets.find((one) => UNUSABLE.some((text) => one.overlaps(new Subnet(text))));
  if (special) return `${special} is reserved for special purposes`;
  if (!rangeOf(network)) return `range must be FIRST-LAST, two host addresses of ${v4}`;
  const onLink = [...subnets, ...v6 ? [new Subnet("fe80::/64")] : []];
  const outside = gateways.find((gateway) => !onLink.some((one) => one.indexOf(gateway)));
  if (outside) return `gateway ${outside} is not in its subnets`;
  const isTwice = new Set(gateways.map((gateway) => gateway.includes(":"))).size < gateways.length;
  return isTwice ? "it can have only one gateway per IP version" : undefined;
}

/** Why a network cannot exist beside the others. */
export function clash(network: Network, all: Iterable<Network>): string | undefined {
  for (const other of all) {
    if (other.name === network.name) continue;
    const shared = subnetsOf(other).find((theirs) => subnetsOf(network).some((own) => own.overlaps(theirs)));
    if (shared) return `its subnet overlaps ${shared} of network "${other.name}"`;
    if (other.id === network.id) return `network "${other.name}" has the same ID; try again`;
    if (network.vlan > 0 && other.vlan === network.vlan && other.uplink && other.uplink === network.uplink) {
      return `network "${other.name}" has VLAN ${other.vlan} on ${other.uplink}`;
    }
  }
  return undefined;
}

/** A network with defaults and random subnets for what a request omits. Late attempts use another range. */
export function withDefaults(
  name: string,
  request: NetworkRequest,
  { supportsIpv6 = true, attempt = 0 }: { readonly supportsIpv6?: boolean; readonly attempt?: number } = {},
): Network {
  const isOverlay = (request.driver ?? "overlay") === "overlay";
  const start = attempt < 100 ? `10.${randomInt(128, 240)}` : `172.${randomInt(20, 32)}`;
  const local = `fd${randomBytes(5).toString("hex")}`.replace(/.{4}/g, "$&:"); // RFC 4193
  return {
    name,
    id: randomInt(4_096, 2 ** 24),
    driver: "overlay",
    uplink: "",
    uplinks: {},
    vlan: 0,
    mtu: isOverlay ? 1_450 : 1_500,
    subnet: isOverlay ? `${start}.${randomInt(256)}.0/24` : "",
    subnet6: isOverlay && supportsIpv6 ? `${new Subnet(`${local}:/64`)}` : "",
    range: "",
    gateways: [],
    dns: [],
    nat: isOverlay,
    reach: [],
    guard: true,
    users: [],
    isolated: [],
    ...given(request),
  };
}

/** Warns of the settings that need NAT, if a change leaves them on a network without it. */
export function idleNatSettings(network: Network, old: Network | undefined): string | undefined {
  const idleIn = ({ nat, reach, nat_addresses = [], forward_ports = [] }: Network): readonly string[] =>
    Object.entries({
      "the subnets that NAT may reach": reach,
      "the source addresses for NAT": nat_addresses,
      "the ports that operators may forward": forward_ports,
    }).flatMap(([what, values]) => !nat && values.length > 0 ? what : []);
  // Routed subnets leave by the same rules.
  const idle = idleIn({ ...network, ...network.routed?.length && { reach: [] } })
    .filter((what) => !old || !idleIn(old).includes(what));
  return idle.length > 0 ? `${idle.join(" and ")} have no effect while the network has no NAT` : undefined;
}
