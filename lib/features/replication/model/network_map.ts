// SPDX-License-Identifier: GPL-2.0-or-later
/** Which network a NIC joins in the other cluster, and what it keeps there. */
import { isKeptNet } from "../../../model/definition/kept.ts";
import { isSameNetwork, movedNet } from "../../../model/definition/moved_net.ts";
import { NetType } from "../../../model/enums.ts";
import { BRIDGE_PREFIX, bridgeOf, networkOf } from "../../../model/network.ts";
import type { Net } from "../../../model/vm.ts";
import { given } from "../../../std/given.ts";
import { type Past, wasOmitted, withId } from "./departure.ts";
import { MAP_ENTRIES_MAX, mapped, type Settings } from "./settings.ts";

type NetworkMap = Settings["networks"];
export type NetworkRef = Pick<Net, "name" | "nettype">;

/** The networks of the cluster in which a VM arrives. */
export interface KnownNetworks {
  readonly managed: readonly string[];
  /** Whether the host has this bridge or libvirt network. */
  readonly has: (network: NetworkRef) => boolean;
}

/** The value for a NIC: by its MAC address, or else by its network. @param nets all NICs of its VM */
export function entryFor(map: NetworkMap, net: Net, nets: readonly Net[]): string | undefined {
  const managed = networkOf(net);
  const isUnambiguous = managed !== undefined && nets.every(({ name }) => name !== managed);
  return mapped(map, net.mac) ?? mapped(map, net.name) ?? (isUnambiguous ? mapped(map, managed) : undefined);
}

/** One map for these NICs. Two maps may spell a network differently, so merging their keys is not enough. */
export function overridden(map: NetworkMap, overrides: NetworkMap, nets: readonly Net[]): NetworkMap {
  return Object.fromEntries(nets.flatMap((net) => {
    const entry = entryFor(overrides, net, nets) ?? entryFor(map, net, nets);
    return entry === undefined ? [] : [[net.mac || net.name, entry]];
  }));
}

/** Reads NAME, bridge:NAME or network:NAME. A NIC stays on its kind of network if there is a choice. */
export function resolveEntry(entry: string, net: Net, { managed, has }: KnownNetworks): NetworkRef {
  const [name = "", kind] = entry.split(":").reverse();
  if (kind === "bridge" || kind === undefined && name.startsWith(BRIDGE_PREFIX)) {
    return { name, nettype: NetType.bridge };
  }
  const literal = { name, nettype: kind === undefined ? net.nettype : NetType.network };
  const prefersManaged = kind === undefined && networkOf(net) !== undefined || !has(literal);
  return managed.includes(name) && prefersManaged
    ? { name: bridgeOf(name), nettype: NetType.bridge }
    : literal;
}

/**
 * A NIC that a map moves. Back on its former network, it gets the settings again that it has lost on the way.
 * The caller checks whether the address is usable.
 * @param vlanid that of the VM
 */
export function mappedNet(net: Net, target: NetworkRef, vlanid: number, past: Past): Net {
  const former = withId(past.departure?.nets, net.id);
  if (former === undefined || !isSameNetwork(former, target)) return movedNet(net, target, vlanid);
  const { ip, extra_ips, firewall, vlan, trunk, mtu } = former;
  const wasManaged = networkOf(net) !== undefined;
  const hasKeptGroups = wasManaged && past.omitted !== undefined;
  const regained = {
    ...wasManaged && { vlan, trunk, mtu },
    ...wasOmitted(past, net) && given({ ip, extra_ips }),
    firewall: hasKeptGroups ? net.firewall : net.firewall ?? firewall,
  };
  return movedNet({ ...net, ...regained }, target, vlanid);
}

/** An unmapped NIC. A cluster of 0.4.0, which reports no omissions, has dropped its extra addresses. */
export function unmovedNet(net: Net, { departure, omitted }: Past): Net {
  const former = withId(departure?.nets, net.id);
  return !omitted && former?.extra_ips && isSameNetwork(former, net)
    ? { extra_ips: former.extra_ips, ...net }
    : net;
}

/**
 * The map that takes each NIC back to where it came from. NICs that now share a network, but did not before,
 * get entries by their MAC addresses.
 * @param former the map that this cluster had for the VM. It stays as it is where it is still right
 */
export function reverseMap(
  sent: readonly Net[],
  arrived: readonly Net[],
  former: NetworkMap = {},
): NetworkMap {
  const moves = arrived.flatMap((net) => {
    const origin = sent.find(({ mac }) => mac === net.mac);
    return origin ? [{ net, origin }] : [];
  });
  const entries = moves.flatMap(({ net, origin }) => {
    const entry = entryFor(former, net, arrived);
    // Equal names may stand for different subnets, and only a mapped NIC may change its address.
    const isRight = entry === undefined
      ? isSameNetwork(net, origin) && net.ip === origin.ip &&
        net.extra_ips?.join() === origin.extra_ips?.join()
      : leadsTo(entry, net, origin);
    // No entry can name a macvtap device; such a NIC finds its way back without one.
    if (isRight || isKeptNet(origin)) return [];
    const needsOwnEntry = mapped(former, net.mac) !== undefined ||
      moves.some((other) => other.net.name === net.name && !isSameNetwork(other.origin, origin));
    const kind = origin.nettype === NetType.bridge ? "bridge" : "network";
    return [[needsOwnEntry ? net.mac : net.name, `${kind}:${origin.name}`] as const];
  });
  return Object.fromEntries([...Object.entries(former), ...entries].slice(-MAP_ENTRIES_MAX));
}

function leadsTo(entry: string, net: Net, target: NetworkRef): boolean {
  const known = { managed: [networkOf(target) ?? ""], has: () => false };
  return isSameNetwork(resolveEntry(entry, net, known), target);
}
