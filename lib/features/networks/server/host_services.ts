// SPDX-License-Identifier: GPL-2.0-or-later
/** The ports that a forward must leave to the hosts. */
import { VirtxError } from "../../../model/error.ts";
import { HOLD_PORT } from "../../../model/lease.ts";
import { isInAny, subnetsOf } from "../model/addresses.ts";
import { isWildcard, type Listener } from "../model/forwards.ts";
import type { Network } from "../schema/networks.ts";
import { readListeners } from "./kernel/listeners.ts";
import { VXLAN_PORT } from "./plan.ts";

/** These count even while nothing listens on them, and for hosts that join later. */
export const CLUSTER_SERVICES: readonly (Listener & { readonly service: string })[] = ([
  ["tcp", "22", "SSH"],
  ["tcp", "7946", "Serf"],
  ["udp", "7946", "Serf"],
  ["udp", `${HOLD_PORT}`, "holds of guests"],
  ["udp", `${VXLAN_PORT}`, "overlay networks"],
  ["tcp", "16509", "libvirt"],
  ["tcp", "16514", "libvirt"],
  ["tcp", "49152-49215", "migrations"],
] as const).map(([protocol, ports, service]) => ({ protocol, ports, service, listen: "" }));

/** This host's listeners that a forward could hide. Forwards leave loopback and the gateways alone. */
export function exposedListeners(
  protocol: Listener["protocol"],
  networks: Iterable<Network>,
): readonly Listener[] {
  const overlays = [...networks].filter(({ driver }) => driver === "overlay").flatMap(subnetsOf).map(String);
  const exempt = ["127.0.0.0/8", "::1", "fe80::/10", ...overlays];
  try {
    return readListeners(protocol).filter(({ listen }) => isWildcard(listen) || !isInAny(listen, exempt));
  } catch (error) {
    if (error instanceof VirtxError) return []; // a kernel without sock_diag
    throw error;
  }
}
