// SPDX-License-Identifier: GPL-2.0-or-later
/** Follows a packet through this host's routing, neighbour and forwarding tables. */
import type { NeighbourChange } from "../../../posix/neighbour_watch.ts";
import { runTool } from "../../../posix/run_tool.ts";
import { parseIfJson } from "../../../std/json.ts";

/** An address, and the NIC that is said to have it. */
export interface NicAddress {
  readonly address: string;
  readonly mac: string;
  readonly tap: string;
}

/**
 * - `nic`: packets leave by the NIC's tap
 * - `flooded`: they are for the NIC's MAC address, which the bridge has not seen lately
 * - `unresolved`: nobody has answered for the address
 * - `elsewhere`: another machine gets them
 * - `unbridged`: they leave by a device that is no Linux bridge
 */
export type Destination = "nic" | "flooded" | "unresolved" | "elsewhere" | "unbridged";

export interface PacketPath {
  readonly destination: Destination;
  /** The device that has the address on-link. */
  readonly device: string;
  /** The port by which packets leave each bridge on the way. */
  readonly ports: ReadonlyMap<string, string>;
}

/** The fields that we read of iproute2's JSON. */
type Row = Partial<
  Record<"dev" | "type" | "gateway" | "via" | "lladdr" | "mac" | "ifname" | "master" | "link", string>
>;

/** The device by which an address is on-link. Undefined if it is behind a router, or this host's own. */
export async function deviceTowards(address: string): Promise<string | undefined> {
  const [route] = await query("ip", "route", "get", address);
  const isOnLink = route && (route.type ?? "unicast") === "unicast" && !route.gateway && !route.via;
  return isOnLink ? route.dev : undefined;
}

/** @param device from {@link deviceTowards} */
export async function pathTo(nic: NicAddress, device: string): Promise<PacketPath> {
  const ports = new Map<string, string>();
  const [neighbour] = await query("ip", "neighbour", "show", "to", nic.address, "dev", device);
  // The MAC address proves nothing by itself: a VM's owner can choose that of another machine.
  const destination = neighbour?.lladdr === undefined
    ? "unresolved"
    : neighbour.lladdr === nic.mac
    ? await followBridge(nic, device, ports, true)
    : "elsewhere";
  return { destination, device, ports };
}

/** Whether a change has sent packets for the NIC off a path, however briefly. */
export function diverts(change: NeighbourChange, nic: NicAddress, { device, ports }: PacketPath): boolean {
  if (change.kind === "lost") return true;
  if (change.kind === "address") return change.device === device && change.mac !== nic.mac;
  return ports.has(change.bridge) && ports.get(change.bridge) !== change.port;
}

/** @param ports gets the port by which packets leave each bridge */
async function followBridge(
  nic: NicAddress,
  bridge: string,
  ports: Map<string, string>,
  isFirst: boolean,
): Promise<Destination> {
  const entries = (await query("bridge", "fdb", "show", "br", bridge)).filter(({ master }) =>
    master === bridge
  );
  if (entries.length === 0) return "unbridged";
  const [port, ...others] = new Set(entries.filter(({ mac }) => mac === nic.mac).map(({ ifname }) => ifname));
  if (port === undefined) {
    // A flooded packet also reaches the tap's own bridge, which may know better.
    const [tap] = isFirst ? await query("ip", "link", "show", "dev", nic.tap) : [];
    const isMisled = tap?.master && tap.master !== bridge &&
      await followBridge(nic, tap.master, ports, false) === "elsewhere";
    return isMisled ? "elsewhere" : "flooded";
  }
  if (others.length > 0) return "elsewhere";
  ports.set(bridge, port);
  if (port === nic.tap) return "nic";
  if (!isFirst) return "elsewhere";
  // A managed network joins an existing bridge by a veth pair.
  const [nearEnd] = await query("ip", "link", "show", "dev", port, "type", "veth");
  const [farEnd] = nearEnd?.link ? await query("ip", "link", "show", "dev", nearEnd.link) : [];
  return farEnd?.master ? await followBridge(nic, farEnd.master, ports, false) : "elsewhere";
}

/** Empty if there is no such route or device. */
async function query(program: "ip" | "bridge", ...args: string[]): Promise<readonly Row[]> {
  const tool = { path: `/usr/sbin/${program}`, from: "iproute2", timeoutMs: 10_000, answers: true };
  const rows = parseIfJson((await runTool(tool, ["-json", ...args])).stdout);
  return Array.isArray(rows) ? rows : [];
}
