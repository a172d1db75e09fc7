// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A scope's `networks` are written like the values of --net: `lan` for a managed network, `bridge=br0`, or
 * `network=default` for one of libvirt. The last two grant untagged frames, or with `,vlan=20` that VLAN.
 */
import { NetType } from "../enums.ts";
import { VLAN_MAX } from "../limits.ts";
import { BRIDGE_PREFIX, bridgeOf, NETWORK_NAME, networkOf } from "../network.ts";
import type { Net } from "../vm.ts";
import type { User } from "./principal.ts";
import { matchesPattern, type VmScope } from "./vm_scope.ts";

export const GRANT_RULE = "must be like lan, bridge=br0, bridge=br0,vlan=20 or network=default";

/** What a NIC is connected to. */
export type Segment = Pick<Net, "name" | "nettype" | "vlan">;

/** Undefined if it is malformed. Each segment has only one spelling, so grants are compared as text. */
export function parseGrant(grant: string): Segment | undefined {
  if (NETWORK_NAME.test(grant)) return { name: bridgeOf(grant), nettype: NetType.bridge };
  const [, kind, name, vlan] = /^(bridge|network)=([\w.@+-]{1,64})(?:,vlan=([1-9]\d*))?$/.exec(grant) ?? [];
  if (!name || name.startsWith(BRIDGE_PREFIX) || Number(vlan) > VLAN_MAX) return undefined;
  const nettype = kind === "bridge" ? NetType.bridge : NetType.network;
  return { name, nettype, ...vlan && { vlan: Number(vlan) } };
}

export function grantOf(segment: Segment): string {
  const kind = segment.nettype === NetType.bridge ? "bridge" : "network";
  const name = segment.name.replaceAll(",", ",,");
  return networkOf(segment) ?? `${kind}=${name}${segment.vlan ? `,vlan=${segment.vlan}` : ""}`;
}

/** The grants that a NIC needs. @param vlanid that of its VM */
export function neededGrants(net: Net, vlanid: number): readonly string[] {
  return [net.vlan ?? vlanid, ...net.trunk ?? []].map((vlan) => grantOf({ ...net, vlan }));
}

/** The granted VLANs of a bridge or libvirt network; 0 is untagged. Undefined if the scope allows all. */
export function grantedVlans(
  { networks }: VmScope,
  { name, nettype }: Segment,
): readonly number[] | undefined {
  return networks?.map(parseGrant).flatMap((one) =>
    one?.name === name && one.nettype === nettype ? one.vlan ?? 0 : []
  );
}

/** Whether an entry of a managed network's `users` includes this one. */
export function namesUser(pattern: string, { name, group, team }: User): boolean {
  if (team !== undefined && matchesPattern(`team:${team}`, pattern)) return true;
  // Users may choose their own names at an identity provider.
  return matchesPattern(group === undefined ? name : `group:${group}`, pattern);
}

/** Whether a user may connect VMs to a managed network: its scope names that, or the network names it. */
export function mayUseNetwork(user: User, name: string, users: readonly string[]): boolean {
  return !user.scope || user.scope.networks?.includes(name) || users.some((one) => namesUser(one, user));
}

/** Whether a scope has grants, which the access list stores apart. */
export function hasGrants({ networks, firewalls, file_restore }: VmScope): boolean {
  return networks !== undefined || firewalls !== undefined || file_restore === true;
}

/**
 * The firewall groups that a scope may join, or undefined for all. Members may reach other teams, so a
 * private scope has none by default. Scopes without a network grant keep their reach.
 */
export function grantedFirewalls(scope: VmScope = {}): readonly string[] | undefined {
  return scope.firewalls ?? (scope.private && scope.networks ? [] : undefined);
}
