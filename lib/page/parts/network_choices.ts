// SPDX-License-Identifier: GPL-2.0-or-later
import { NetType } from "../../model/enums.ts";
import { bridgeOf, networkOf } from "../../model/network.ts";
import type { Net } from "../../model/vm.ts";
import { useJson } from "../live/answers.ts";
import { cluster } from "../live/store.ts";
import { escaped } from "./flags.ts";
import { grantedVlans, type Segment } from "../../model/access/network_grant.ts";

export type Network = Pick<Net, "name" | "nettype">;

/** What the user may connect a host's guests to. Undefined until it is known. */
export function useNetworks(host: string | undefined): readonly Network[] | undefined {
  const { value, error } = useJson("GET /hosts/{uuid}/networks", host ? { uuid: host } : undefined);
  const scope = cluster.link.user?.scope;
  const all = useJson("GET /networks", scope ? undefined : {});
  // Only the host knows an SSO user's group.
  const own = useJson("GET /launch", scope && {});
  const names = all.value?.items.map(({ name }) => name) ?? own.value?.networks;
  if (!(value ?? error) || !(names ?? all.error ?? own.error)) return undefined;
  const managed = names?.map((name) => ({ name: bridgeOf(name), nettype: NetType.bridge })) ?? [];
  const others =
    value?.items.filter((net) => networkOf(net) ? !names : grantedVlans(scope ?? {}, net)?.length !== 0) ??
      [];
  // Forms default to the first, and a bridge may be the hosts' own LAN.
  return scope ? [...managed, ...others] : [...others, ...managed];
}

/** The choices for a form without a VLAN field, as values of --net: each granted VLAN is one. */
export function networkOptions(networks: readonly Network[]): readonly (readonly [string, string])[] {
  return networks.flatMap((net) => {
    const vlans = networkOf(net) ? undefined : grantedVlans(cluster.link.user?.scope ?? {}, net);
    return (vlans ?? [0]).map((vlan) =>
      [networkWord(net) + (vlan ? `,vlan=${vlan}` : ""), segmentTitle({ ...net, vlan })] as const
    );
  });
}

/** Whether a form may preselect a network. A private team gets no bridge that it was not granted. */
export function isFitDefault(net: Network): boolean {
  const scope = cluster.link.user?.scope;
  return !scope?.private || scope.networks !== undefined || networkOf(net) !== undefined;
}

/** The value of --net. */
export function networkWord({ name, nettype }: Network): string {
  const managed = networkOf({ name, nettype });
  if (managed) return `managed=${managed}`;
  return `${nettype === NetType.bridge ? "bridge" : "network"}=${escaped(name)}`;
}

/** "Bridge br0". */
export function networkTitle({ name, nettype }: Network): string {
  const managed = networkOf({ name, nettype });
  if (managed) return `Managed network ${managed}`;
  return `${nettype === NetType.bridge ? "Bridge" : "Network"} ${name}`;
}

/** "Bridge br0, VLAN 20". */
export function segmentTitle(segment: Segment): string {
  return networkTitle(segment) + (segment.vlan ? `, VLAN ${segment.vlan}` : "");
}
