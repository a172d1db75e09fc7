// SPDX-License-Identifier: GPL-2.0-or-later
/** The words that a firewall rule may have. Clients load this too, so it does without zod. */
import { GROUP_NAME, NETWORK_NAME } from "../../../model/network.ts";

/** IANA's protocol numbers. */
export const PROTOCOL_NUMBERS = {
  tcp: [6],
  udp: [17],
  icmp: [1, 58],
  any: [],
  ah: [51],
  esp: [50],
  gre: [47],
  igmp: [2],
  ipip: [4],
  ospf: [89],
  sctp: [132],
  vrrp: [112],
} as const;
export type Protocol = keyof typeof PROTOCOL_NUMBERS;
export const PROTOCOLS = Object.keys(PROTOCOL_NUMBERS) as [Protocol, ...Protocol[]];

/** The name of an IP protocol, or else its number. */
export function protocolName(number: number): string {
  return PROTOCOLS.find((name) => PROTOCOL_NUMBERS[name].some((one) => one === number)) ?? `${number}`;
}

export const DIRECTIONS = ["in", "out"] as const;
export type Direction = (typeof DIRECTIONS)[number];

/** In order of precedence, across all groups of a NIC. */
export const ACTIONS = ["drop", "reject", "allow"] as const;
export type Action = (typeof ACTIONS)[number];

export interface NamedPeer {
  readonly kind: "network" | "group" | "set" | "tag";
  readonly name: string;
}

/** A tag must survive a rule's text form, in which " #" starts the description. */
const PEER_NAMES = {
  network: NETWORK_NAME,
  group: GROUP_NAME,
  set: GROUP_NAME,
  tag: /^(?!.*\s#)[^=\n]+=(.*\S)?$/,
};

/** Undefined unless a rule's `remote` is a valid KIND:NAME. */
export function namedPeer(remote: string = ""): NamedPeer | undefined {
  const match = /^(network|group|set|tag):(.{1,512})$/.exec(remote);
  const peer = match && { kind: match[1] as NamedPeer["kind"], name: match[2] ?? "" };
  return peer && PEER_NAMES[peer.kind].test(peer.name) ? peer : undefined;
}
