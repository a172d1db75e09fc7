// SPDX-License-Identifier: GPL-2.0-or-later
/** The pieces of nft's language that both tables use. */
import { createHash } from "node:crypto";
import { TAP_PREFIX } from "../../../../../domain_xml/managed_nics.ts";
import { Subnet } from "../../../../../model/definition/subnet.ts";
import { BRIDGE_PREFIX } from "../../../../../model/network.ts";
import { GATEWAY_INDEX } from "../../../model/addresses.ts";
import { UPLINK_PREFIX } from "../../plan.ts";

/**
 * How bridged packets get their connection state. Without nf_conntrack_bridge, br_netfilter shows them to the
 * inet family, which passes the state in the packet mark. We never load br_netfilter: it would subject all
 * bridges to the host's firewall.
 */
export type Tracking = "bridge" | "br_netfilter";

/** The conntrack mark of a connection that an administrator has ended. */
export const ENDED_MARK = 0x00007678;
export const DROP_ENDED = `ct mark ${ENDED_MARK} drop`;
/** The marks of connections in which the rules decide on each packet of the source, or of the destination. */
export const RECHECK_MARKS = { source: 0x0000767a, destination: 0x0000767b } as const;
/** The packets of those that still skip the rules. */
export const RECHECK_EXEMPTIONS = [
  "ct state related",
  `ct mark ${RECHECK_MARKS.source} ct direction reply`,
  `ct mark ${RECHECK_MARKS.destination} ct direction original`,
];

/** The connection states, and the bits of the packet mark that carry them with br_netfilter. */
export const STATES = {
  known: [`established,related ct mark & 0xfffffffe != ${RECHECK_MARKS.source}`, "0x00100000"],
  invalid: ["invalid", "0x00200000"],
} as const;
/** The mark of the agent's answers to rejected packets. No other packet has both state bits. */
export const REJECTION_MARK = 0x00307678;
export const REJECTIONS = `meta mark ${REJECTION_MARK} accept`;
/** The NFLOG group that the agent reads. */
export const LOG_GROUP = 30_328;

export const TAPS = `"${TAP_PREFIX}*"`;
export const UPLINKS = `"${UPLINK_PREFIX}*"`;
export const BRIDGES = `"${BRIDGE_PREFIX}*"`;
export const DISCOVERY = "nd-neighbor-solicit, nd-neighbor-advert, nd-router-solicit";
export const LISTENERS = "mld-listener-query, mld-listener-report, mld2-listener-report";
/** QEMU announces a migrated guest by RARP. */
export const RARP = "0x8035";
export const DHCP_REQUESTS = [
  "ip daddr 255.255.255.255 udp dport 67 accept",
  "ip6 daddr ff02::1:2 udp dport 547 accept",
];

/** Gives each key its own number from 1 to `most`, which rarely changes when other keys come or go. */
export function stableNumbers(keys: readonly string[], most: number): ReadonlyMap<string, number> {
  const taken = new Set<number>();
  return new Map(
    keys.toSorted().map((key) => {
      let number = createHash("sha256").update(key).digest().readUInt32BE(0) % most + 1;
      while (taken.has(number)) number = number % most + 1;
      taken.add(number);
      return [key, number];
    }),
  );
}

/** DNS, and DHCP renewals, as protocol and port. */
export const GATEWAY_SERVICES = ["6 . 53", "17 . 53", "17 . 67"];

export function gatewayServices(subnet: Subnet): string {
  const services = `meta l4proto . th dport { ${GATEWAY_SERVICES.join(", ")} }`;
  return `${ip(subnet)} daddr ${subnet.at(GATEWAY_INDEX)} ${services} accept`;
}

export function ranges(field: string, texts: readonly string[], verdict: string): readonly string[] {
  return [...Map.groupBy(texts.map((text) => new Subnet(text)), ip)]
    .flatMap(([family, subnets]) => anyOf(`${family} ${field}`, [...new Set(subnets.map(String))], verdict));
}

/** nft has no empty sets. */
export function anyOf(match: string, elements: readonly string[], verdict: string): readonly string[] {
  return elements.length === 0 ? [] : [`${match} { ${elements.join(", ")} } ${verdict}`];
}

export function ip({ family }: Subnet): string {
  return family === 4 ? "ip" : "ip6";
}

export function hook(name: string, type: string, rules: readonly string[]): string {
  return block(`chain ${name}`, [`type ${type}; policy accept;`, ...rules]);
}

export function block(head: string, lines: readonly string[]): string {
  return `${head} {\n${lines.join("\n")}\n}`;
}
