// SPDX-License-Identifier: GPL-2.0-or-later
/** A NIC joins a managed network by its bridge, which has the same name on every host. */
import { NetType } from "./enums.ts";
import type { Net } from "./vm.ts";

export const BRIDGE_PREFIX = "vtx.";

/** Shown in place of a firewall rule's peer that belongs to another team. No rule can have it. */
export const HIDDEN_PEER = "(hidden)";

/** A DNS label that fits into a device name. */
export const NETWORK_NAME = /^[a-z]([a-z\d-]{0,9}[a-z\d])?$/;
export const NETWORK_NAME_RULE = "must be at most 11 of a-z 0-9 -, start with a letter and not end with -";

export const GROUP_NAME = /^(?!none$)[a-z][a-z\d-]{0,31}$/;
export const GROUP_NAME_RULE = 'must be at most 32 of a-z 0-9 -, start with a letter and not be "none"';
export const NIC_GROUPS_MAX = 16;
export const EXTRA_IPS_MAX = 32;

/** How the report begins that a NIC has less protection in another cluster. */
export const WEAKENING_PREFIX = "the firewall of";

/** How a VM has less protection in another cluster. */
export interface Weakening {
  readonly text: string;
  /** The MAC addresses of the NICs that it is about, or may be. */
  readonly macs: readonly string[];
}

export function bridgeOf(network: string): string {
  return BRIDGE_PREFIX + network;
}

/** The managed network of a NIC, if it is on one. */
export function networkOf({ name, nettype }: Pick<Net, "name" | "nettype">): string | undefined {
  const network = name.slice(BRIDGE_PREFIX.length);
  const isManaged = nettype === NetType.bridge && name === bridgeOf(network) && NETWORK_NAME.test(network);
  return isManaged ? network : undefined;
}

/** The addresses that a NIC has on a managed network. */
export interface Assignment {
  readonly mac: string;
  /** With their prefix lengths, IPv4 first. */
  readonly addresses: readonly string[];
  /** Its further IPv4 addresses, without prefix lengths. */
  readonly extras?: readonly string[];
  readonly hasDhcp: boolean;
  readonly gateways: readonly string[];
  readonly dns: readonly string[];
  readonly mtu: number;
}
