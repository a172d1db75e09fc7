// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Reads devices, addresses and routes by rtnetlink(7), which needs no privileges. `ip -json` is no
 * alternative: some versions print invalid JSON, or crash, as soon as the host has a VXLAN device.
 */
import { TAP_PREFIX } from "../../../domain_xml/managed_nics.ts";
import { type Facts, isOurs, type Link } from "./facts.ts";
import { attribute, type Message, Netlink, stringOf } from "./kernel/netlink.ts";
import { addressText, FAMILIES } from "./kernel/socket.ts";

const RTM = {
  newLink: 16,
  deleteLink: 17,
  getLink: 18,
  newAddress: 20,
  deleteAddress: 21,
  getAddress: 22,
  getRoute: 26,
  getNeighbour: 30,
} as const;
/** The sizes of ifinfomsg, ifaddrmsg, rtmsg and ndmsg, after which the attributes begin. */
const HEADER = { link: 16, address: 8, route: 12, neighbour: 12 } as const;
const IFLA = { name: 3, mtu: 4, link: 5, master: 10, info: 18, group: 27, namespace: 37 } as const;
const INFO = { kind: 1, data: 2 } as const;
const DATA = { id: 1, vxlanLocal: 4, vxlanLocal6: 17, bridgeCallsIptables: 36 } as const;
const IFA = { address: 1, local: 2 } as const;
const RTA = { destination: 1, device: 4 } as const;
const NDA = { destination: 1, mac: 2 } as const;
const IFF = { UP: 1, LOWER_UP: 0x10000 } as const;
const NUD_PERMANENT = 0x80;
/** RTMGRP_LINK, and the groups for addresses and routes of both IP versions. */
const CHANGES = 0x1 | 0x10 | 0x40 | 0x100 | 0x400;

interface Device {
  readonly link: Omit<Link, "addr_info">;
  readonly master: number;
  readonly parent: number;
  readonly addresses: Set<string>;
}

/** An entry of a VXLAN device's forwarding table, or of the ARP and NDP tables. */
export interface Neighbour {
  readonly mac: string;
  readonly dst: string;
}

/** This host's devices. Notifications keep our own current, so a change need not read them all. */
export class HostDevices implements Disposable {
  /** Counts the full reads. Between two of them, only our own devices have changed. */
  epoch: number = 0;
  readonly #changes = new Netlink("route", CHANGES);
  readonly #requests = new Netlink("route");
  readonly #devices = new Map<number, Device>();
  #routes: string[] | undefined;
  #facts: Facts | undefined;
  #hasChanged = false;

  /** Whether the kernel has notified of no change since the last full read. */
  get isQuiet(): boolean {
    return !this.#hasChanged && !this.#changes.isReady;
  }

  /** @param isFull whether to read everything, whatever the notifications say */
  read(isFull: boolean = false): Facts {
    if (isFull) this.#routes = undefined;
    while (this.#changes.isReady) {
      this.#hasChanged = true;
      this.#facts = undefined;
      // Routes can vanish without a notification when one of the host's own devices changes.
      const isFollowed = this.#changes.messages()?.every((message) => this.#note(message));
      if (!isFollowed) this.#routes = undefined;
    }
    const routes = this.#routes ??= this.#readAll();
    return this.#facts ??= {
      routes,
      links: Array.from(this.#devices.values(), ({ link, master, parent, addresses }) => ({
        ...link,
        master: this.nameOf(master),
        link: this.nameOf(parent),
        addr_info: Array.from(addresses, (local) => ({ local })),
      })),
    };
  }

  /** As of the last read. */
  nameOf(ifindex: number): string | undefined {
    return this.#devices.get(ifindex)?.link.ifname;
  }

  /** By device name: the destinations of VXLAN devices, or the static ARP and NDP entries. */
  neighbours(table: "vxlan" | "static"): ReadonlyMap<string, readonly Neighbour[]> {
    const request = Buffer.alloc(HEADER.neighbour);
    if (table === "vxlan") request[0] = FAMILIES.bridge;
    const found = new Map<string, Neighbour[]>();
    for (const { body } of this.#requests.dump(RTM.getNeighbour, request)) {
      if (table === "static" && !(body.readUInt16LE(8) & NUD_PERMANENT)) continue;
      const destination = attribute(body, NDA.destination, HEADER.neighbour);
      const mac = destination && attribute(body, NDA.mac, HEADER.neighbour);
      const device = this.nameOf(body.readInt32LE(4));
      if (mac && device) {
        found.getOrInsert(device, []).push({ mac: addressText(mac), dst: addressText(destination) });
      }
    }
    return found;
  }

  [Symbol.dispose](): void {
    this.#changes[Symbol.dispose]();
    this.#requests[Symbol.dispose]();
  }

  /** Returns the routes. */
  #readAll(): string[] {
    this.epoch++;
    this.#hasChanged = false;
    this.#facts = undefined;
    this.#devices.clear();
    for (const link of this.#requests.dump(RTM.getLink, Buffer.alloc(HEADER.link))) this.#note(link);
    for (const address of this.#requests.dump(RTM.getAddress, Buffer.alloc(HEADER.address))) {
      this.#note(address);
    }
    const routes = new Set<string>();
    for (const { body } of this.#requests.dump(RTM.getRoute, Buffer.alloc(HEADER.route))) {
      const prefix = body.readUInt8(1);
      // VPNs split the default route into halves.
      if (!isIp(body) || prefix < 8 || this.#isOurs(routeDevice(body))) continue;
      const bytes = attribute(body, RTA.destination, HEADER.route);
      if (bytes) routes.add(addressText(bytes) + (prefix < 8 * bytes.length ? `/${prefix}` : ""));
    }
    // Link-local addresses come and go with each tap.
    return [...routes].filter((route) => !/^f(e80|f00):/.test(route)).sort();
  }

  /** Applies a message, and returns whether it is about one of our devices. */
  #note({ type, body }: Message): boolean {
    if (type > RTM.getAddress) return this.#isOurs(routeDevice(body));
    const ifindex = body.readInt32LE(4);
    const known = this.#devices.get(ifindex);
    const wasOurs = this.#isOurs(ifindex);
    if (type >= RTM.newAddress) {
      const bytes = attribute(body, IFA.local, HEADER.address) ??
        attribute(body, IFA.address, HEADER.address);
      if (bytes && isIp(body)) {
        known?.addresses[type === RTM.deleteAddress ? "delete" : "add"](addressText(bytes));
      }
    } else if (body[0] !== FAMILIES.bridge) { // those messages only describe a port
      if (type === RTM.deleteLink) this.#devices.delete(ifindex);
      else this.#devices.set(ifindex, parseDevice(body, known?.addresses ?? new Set()));
    }
    return wasOurs || this.#isOurs(ifindex);
  }

  #isOurs(ifindex: number): boolean {
    const link = this.#devices.get(ifindex)?.link;
    return link !== undefined && (isOurs(link) || link.ifname.startsWith(TAP_PREFIX));
  }
}

/** Reads this host's devices and routes once. */
export function readFacts(): Facts {
  using devices = new HostDevices();
  return devices.read();
}

function isIp(body: Buffer): boolean {
  return body[0] === FAMILIES.ipv4 || body[0] === FAMILIES.ipv6;
}

function routeDevice(body: Buffer): number {
  return attribute(body, RTA.device, HEADER.route)?.readInt32LE(0) ?? 0;
}

function parseDevice(body: Buffer, addresses: Set<string>): Device {
  const field = (type: number): Buffer | undefined => attribute(body, type, HEADER.link);
  const number = (type: number): number => field(type)?.readUInt32LE(0) ?? 0;
  const info = field(IFLA.info);
  const kind = stringOf(attribute(info, INFO.kind));
  const parent = number(IFLA.link);
  return {
    link: {
      ifname: stringOf(field(IFLA.name)) ?? "",
      ifindex: body.readInt32LE(4),
      mtu: number(IFLA.mtu),
      flags: (["UP", "LOWER_UP"] as const).filter((flag) => body.readUInt32LE(8) & IFF[flag]),
      group: `${number(IFLA.group)}`,
      linkinfo: { info_kind: kind, info_data: parseDetails(kind, attribute(info, INFO.data)) },
    },
    master: number(IFLA.master),
    parent: parent && field(IFLA.namespace) ? 0 : parent,
    addresses,
  };
}

/** Only the attributes that we set ourselves are read, so a vendor's additions cannot get in the way. */
function parseDetails(
  kind: string | undefined,
  data: Buffer | undefined,
): NonNullable<Link["linkinfo"]>["info_data"] {
  if (kind === "bridge") return { nf_call_iptables: attribute(data, DATA.bridgeCallsIptables)?.[0] };
  if (kind === "vlan") return { id: attribute(data, DATA.id)?.readUInt16LE(0) };
  if (kind !== "vxlan") return undefined;
  const local = attribute(data, DATA.vxlanLocal) ?? attribute(data, DATA.vxlanLocal6);
  return { id: attribute(data, DATA.id)?.readUInt32LE(0), local: local && addressText(local) };
}
