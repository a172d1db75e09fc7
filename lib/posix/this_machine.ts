// SPDX-License-Identifier: GPL-2.0-or-later
import { openLibc } from "./open_libc.ts";
import { hasLibc } from "./platform.ts";
import { readSocketName } from "./socket_addresses.ts";

/** What Deno only tells programs with more permissions than virtxd has. */
const SYMBOLS = {
  // uid_t geteuid(void);
  geteuid: { parameters: [], result: "u32" },
  // int getifaddrs(struct ifaddrs **ifap);
  getifaddrs: { parameters: ["buffer"], result: "i32" },
  // void freeifaddrs(struct ifaddrs *ifa);
  freeifaddrs: { parameters: ["pointer"], result: "void" },
} as const satisfies Deno.ForeignLibraryInterface;

// struct ifaddrs {
//   struct ifaddrs *ifa_next; char *ifa_name; unsigned int ifa_flags; struct sockaddr *ifa_addr; …
// }
const NAME_OFFSET = 8, FLAGS_OFFSET = 16, ADDRESS_OFFSET = 24;
/** From <net/if.h>. */
const IFF_UP = 0x1, IFF_LOOPBACK = 0x8;
/** By address family: sizeof(struct sockaddr_in) and sizeof(struct sockaddr_in6). */
const ADDRESS_SIZES: Readonly<Record<number, number>> = { 2: 16, 10: 28 };

/** An address of this machine at which others can reach it. */
export interface OwnAddress {
  /** The name of the network interface. */
  readonly device: string;
  /** IPv4 or IPv6. */
  readonly address: string;
}

/** Whether this process runs as root. */
export function isRoot(): boolean {
  using libc = openLibc(SYMBOLS);
  return libc.symbols.geteuid() === 0;
}

/** The addresses of all interfaces that are up (getifaddrs(3)), without loopback and link-local ones. */
export function ownAddresses(): readonly OwnAddress[] {
  const found = hasLibc() ? addressesByLibc() : addressesByRuntime();
  return found.filter(({ address }) => !/^(169\.254\.|fe[89ab])/.test(address));
}

function addressesByRuntime(): readonly OwnAddress[] {
  return Deno.networkInterfaces()
    .filter(({ name, address }) => name !== "lo" && !/^(127\.|::1$)/.test(address))
    .map(({ name, address }) => ({ device: name, address }));
}

function addressesByLibc(): readonly OwnAddress[] {
  using libc = openLibc(SYMBOLS);
  const first = new BigUint64Array(1);
  if (libc.symbols.getifaddrs(new Uint8Array(first.buffer)) !== 0) return [];
  const list = Deno.UnsafePointer.create(first[0] ?? 0n);
  const found: OwnAddress[] = [];
  for (let at = list; at !== null;) {
    const entry = new Deno.UnsafePointerView(at);
    const flags = entry.getUint32(FLAGS_OFFSET);
    const address = readAddress(entry.getPointer(ADDRESS_OFFSET));
    const name = entry.getPointer(NAME_OFFSET);
    if ((flags & IFF_UP) !== 0 && (flags & IFF_LOOPBACK) === 0 && address !== undefined && name !== null) {
      found.push({ device: Deno.UnsafePointerView.getCString(name), address });
    }
    at = entry.getPointer();
  }
  libc.symbols.freeifaddrs(list);
  return found;
}

/** Undefined if it is no IP address. */
function readAddress(pointer: Deno.PointerValue): string | undefined {
  if (pointer === null) return undefined;
  const view = new Deno.UnsafePointerView(pointer);
  const size = ADDRESS_SIZES[view.getUint16()];
  if (size === undefined) return undefined;
  const bytes = new Uint8Array(size);
  view.copyInto(bytes);
  return readSocketName(bytes, size)?.address;
}
