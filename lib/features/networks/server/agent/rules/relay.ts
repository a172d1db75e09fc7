// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Lets any host route to a published guest on another host, without hiding the client's address.
 *
 * All hosts share the gateway's MAC address, so a host sends such packets across the overlay from a relay
 * address of its own. The guest's host notes that sender in the connection's mark, and redirects the replies
 * to it. No host needs to know where the guest runs: the bridges learn that.
 */
import { tapOf } from "../../../../../domain_xml/managed_nics.ts";
import { gatewayMac } from "../../../model/addresses.ts";
import { type Plan, UPLINK_PREFIX } from "../../plan.ts";
import { anyOf, block, stableNumbers, TAPS, type Tracking, UPLINKS } from "./syntax.ts";

const MAC_PREFIX = "06:76";
/** A mark with this bit has the number of a host in its lower 16 bits. */
const RELAYED = 0x00400000;
const IS_RELAYED = `mark & 0xffcf0000 == ${RELAYED}`;

export function isRelayed(mark: number): boolean {
  return (mark & 0xffcf0000) === RELAYED;
}

/** Rules for the hooks of the bridge table, and for the inet table. */
export interface Relay {
  readonly macs: ReadonlySet<string>;
  readonly chains: readonly string[];
  readonly beforeTracking: readonly string[];
  readonly afterTracking: readonly string[];
  readonly toHost: readonly string[];
  readonly fromHost: readonly string[];
  /** For the inet table, if only that sees connections. */
  readonly marks: readonly string[];
}

export function relayRules({ networks, ports, hosts, self }: Plan, tracking: Tracking | undefined): Relay {
  const relayed = networks.filter(({ published }) => published?.length);
  const uuids = relayed.length > 0 ? [...new Set([self, ...Object.keys(hosts)])] : [];
  const macs = new Map(
    Array.from(
      stableNumbers(uuids, 0xffffffff),
      ([host, number]) => [host, MAC_PREFIX + number.toString(16).padStart(8, "0").replace(/../g, ":$&")],
    ),
  );
  const senders = Array.from(
    stableNumbers(uuids, 0xffff),
    ([host, number]) => ({ mac: macs.get(host), number }),
  );
  const uplink = (name: string): string => `"${UPLINK_PREFIX}${name}"`;
  const localGuests = relayed.flatMap((network) => {
    const published = new Set(network.published?.map(([, mac]) => mac));
    return ports.filter((port) => port.network === network.name && published.has(port.mac))
      .map(({ mac }) => `"${tapOf(network.name, mac)}" : ${gatewayMac(network)}`);
  });
  const ifLocal = (...rules: string[]): readonly string[] => localGuests.length > 0 ? rules : [];
  const toGateway = (match: string, gateways: readonly string[]): readonly string[] =>
    anyOf(`${match} ether daddr set iifname map`, gateways, "meta pkttype set host");
  const marks = ifLocal(`meta ${IS_RELAYED} ct mark set meta mark`, `ct ${IS_RELAYED} meta mark set ct mark`);
  return {
    macs: new Set(macs.values()),
    marks,
    chains: ifLocal(block("chain relayed", [
      ...anyOf(
        `iifname ${TAPS} ether daddr set meta mark & 0xffff map`,
        senders.map(({ mac, number }) => `${number} : ${mac}`),
        "",
      ),
      "meta mark set meta mark & 0xffbf0000",
    ])),
    beforeTracking: [
      ...toGateway(
        `ether daddr ${macs.get(self)}`,
        relayed.map((one) => `${uplink(one.name)} : ${gatewayMac(one)}`),
      ),
      ...ifLocal(
        ...anyOf(
          `iifname ${UPLINKS} meta mark set ether saddr map`,
          senders.map(({ mac, number }) => `${mac} : ${RELAYED | number}`),
          "",
        ),
      ),
    ],
    afterTracking: ifLocal(
      `iifname != ${TAPS} iifname != ${UPLINKS} accept`,
      // A reply to a guest on the same bridge has to pass the host's NAT too. br_netfilter sees to that.
      ...tracking === "bridge"
        ? [...marks, ...toGateway("ct status dnat ct direction reply", localGuests)]
        : [],
      `meta ${IS_RELAYED} jump relayed`,
    ),
    toHost: relayed.map((network) =>
      `iifname ${uplink(network.name)} ether daddr ${gatewayMac(network)} accept`
    ),
    fromHost: relayed.flatMap(({ name, published = [] }) =>
      anyOf(
        `oifname ${uplink(name)} ether type { ip, ip6 } ether daddr`,
        [...new Set(published.map(([, mac]) => mac))],
        `ether saddr set ${macs.get(self)} accept`,
      )
    ),
  };
}
