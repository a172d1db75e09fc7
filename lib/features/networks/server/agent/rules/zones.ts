// SPDX-License-Identifier: GPL-2.0-or-later
import type { Plan } from "../../plan.ts";
import { stableNumbers } from "./syntax.ts";

/**
 * The conntrack zone of each VLAN and bridge network, by name. Their packets may cross the host a second
 * time, to be routed, and must then count as a new connection, or the host's NAT would skip them. Overlays
 * stay in the host's zone: it is their router, and their subnets are unique.
 */
export function zonesOf({ networks }: Plan): ReadonlyMap<string, number> {
  return stableNumbers(networks.filter(({ driver }) => driver !== "overlay").map(({ name }) => name), 0xffff);
}
