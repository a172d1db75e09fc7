// SPDX-License-Identifier: GPL-2.0-or-later
import { Subnet } from "../../../model/definition/subnet.ts";
import { portRange, portsOverlap } from "./rules.ts";

/** Where a port forward, or a service of a host, takes connections. */
export interface Listener {
  readonly protocol: "tcp" | "udp";
  readonly ports: string;
  /** Empty for all addresses of the hosts; 0.0.0.0 or :: for those of one IP version. */
  readonly listen: string;
}

/** Each port or range of its list. */
export function rangesOf({ ports }: Pick<Listener, "ports">): readonly string[] {
  return ports.split(",");
}

export function isWildcard(listen: string): boolean {
  return /^[0.:]*$/.test(listen);
}

export function listenersOverlap(one: Listener, other: Listener): boolean {
  if (one.protocol !== other.protocol) return false;
  if (!rangesOf(one).some((own) => rangesOf(other).some((theirs) => portsOverlap(own, theirs)))) return false;
  const covered = (listen: string): Subnet => new Subnet(isWildcard(listen) ? `${listen}/0` : listen);
  return !one.listen || !other.listen || covered(one.listen).overlaps(covered(other.listen));
}

export function listenerText({ protocol, ports, listen }: Listener): string {
  return `${protocol}:${ports}${listen && ` on ${listen}`}`;
}

/** The guest's ports. */
export function targetPorts(
  { ports, target_port }: { readonly ports: string; readonly target_port: number },
): string {
  if (ports.includes(",")) return ports;
  const [first, last] = portRange(ports);
  const start = target_port || first;
  return first === last ? `${start}` : `${start}-${start + last - first}`;
}

/** Such as tcp-443. */
export function defaultName({ protocol, ports, listen }: Listener): string {
  return `${protocol}-${ports}-${listen}`.toLowerCase().replace(/[^a-z\d]+/g, "-").slice(0, 63).replace(
    /-$/,
    "",
  );
}
