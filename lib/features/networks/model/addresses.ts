// SPDX-License-Identifier: GPL-2.0-or-later
import { Subnet } from "../../../model/definition/subnet.ts";
import type { Network } from "../schema/networks.ts";
import { VirtxError } from "../../../model/error.ts";

/** An overlay's gateway is the same on every host. */
export const GATEWAY_INDEX = 1, GATEWAY_LINK_LOCAL = "fe80::1";

/** IPv4 first. A NIC has the same offset in both. */
export function subnetsOf({ subnet, subnet6 }: Pick<Network, "subnet" | "subnet6">): readonly Subnet[] {
  return [subnet, subnet6].filter(Boolean).map((text) => new Subnet(text));
}

/** The first and last offset that a network assigns by itself. Undefined if its range is invalid. */
export function rangeOf(
  { subnet, range }: Pick<Network, "subnet" | "range">,
): readonly [number, number] | undefined {
  const v4 = new Subnet(subnet), most = Number(v4.size) - 2;
  if (range === "") return [1, most];
  const [first = 0, last = 0, ...more] = range.split("-").map((address) => v4.indexOf(address));
  return first > 0 && first <= last && last <= most && more.length === 0 ? [first, last] : undefined;
}

/** Whether a network may assign an address by itself. */
export function isInRange(network: Network, address: string): boolean {
  const [first, last] = network.subnet && rangeOf(network) || [1, 0];
  return subnetsOf(network).map((subnet) => subnet.indexOf(address) ?? 0).some((at) =>
    at >= first && at <= last
  );
}

/** The offsets that no guest gets. @param ofHosts the hosts' cluster addresses */
export function reservedIn(
  network: Network,
  ofHosts: readonly string[] = [],
): readonly (number | undefined)[] {
  const subnets = subnetsOf(network);
  return network.driver === "overlay" ? [GATEWAY_INDEX] : [...network.gateways, ...network.dns, ...ofHosts]
    .flatMap((address) => subnets.map((subnet) => subnet.indexOf(address)));
}

/** The offset of an address of either IP version, if a guest can have it. */
export function guestIndex(
  network: Network,
  address: string,
  ofHosts?: readonly string[],
): number | undefined {
  const subnets = subnetsOf(network);
  const most = Number(subnets[0]?.size) - 2;
  return subnets.map((subnet) => subnet.indexOf(address) ?? 0)
    .find((index) => index >= 1 && index <= most && !reservedIn(network, ofHosts).includes(index));
}

/** The offset of a fixed address. @throws VirtxError invalid: no guest can have it */
export function fixedIndex(network: Network, ip: string, ofHosts?: readonly string[]): number {
  const { name, subnet } = network;
  if (!subnet) throw new VirtxError("invalid", `network "${name}" has no subnet, so it assigns no addresses`);
  const v4 = new Subnet(subnet);
  const index = guestIndex(network, ip, ofHosts);
  if (index !== undefined) return index;
  throw new VirtxError("invalid", `${ip} is not an address for guests of network "${name}" (${v4})`);
}

/** An assigned address. */
export interface Holder {
  readonly vm: string;
  readonly name: string;
  readonly mac: string;
  readonly addresses: readonly string[];
  /** Whether the NIC has these beside its first addresses. */
  readonly extra?: boolean | undefined;
}

/** The MAC address of a network's bridge, and so of an overlay's gateway. */
export function gatewayMac({ id }: Pick<Network, "id">): string {
  return `02:76:78${id.toString(16).padStart(6, "0").replace(/../g, ":$&")}`;
}

/** Whether the hosts route one of an overlay's subnets in both directions, without NAT. */
export function isRouted({ routed }: Pick<Network, "routed">, family: 4 | 6): boolean {
  return routed?.includes(`ipv${family}`) ?? false;
}

/** Whether an overlay's gateway leads anywhere, in this IP version or in either. */
export function hasRouter(network: Pick<Network, "nat" | "routed">, family?: 4 | 6): boolean {
  return network.nat || (family ? isRouted(network, family) : Boolean(network.routed?.length));
}

/** Behind NAT a guest has its host's address, which storage servers and BMCs trust. */
export const PRIVATE_RANGES: readonly string[] = [
  "10.0.0.0/8",
  "100.64.0.0/10",
  "169.254.0.0/16",
  "172.16.0.0/12",
  "192.168.0.0/16",
  "fc00::/7",
];

export function isInAny(address: string, ranges: readonly string[]): boolean {
  const one = new Subnet(address);
  return ranges.some((range) => one.overlaps(new Subnet(range)));
}
