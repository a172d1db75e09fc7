// SPDX-License-Identifier: GPL-2.0-or-later
import { ipv6Text } from "../std/ip.ts";

const AF_UNIX = 1, AF_INET = 2, AF_INET6 = 10;

/**
 * One end of a socket. For a unix socket, `address` is its path, or empty if it has none, and the port is 0.
 */
export interface SocketName {
  /** An IP address as the runtime writes it (RFC 5952), or a path. */
  readonly address: string;
  readonly port: number;
}

/** Reads a struct sockaddr_in, sockaddr_in6 or sockaddr_un. Undefined for any other address family. */
export function readSocketName(
  bytes: Uint8Array<ArrayBuffer>,
  length: number,
): SocketName | undefined {
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  switch (view.getUint16(0, true)) {
    case AF_INET:
      return { address: bytes.subarray(4, 8).join("."), port: view.getUint16(2) };
    case AF_INET6:
      return { address: ipv6Text(bytes.subarray(8, 24)), port: view.getUint16(2) };
    case AF_UNIX: {
      const path = bytes.subarray(2, Math.min(length, bytes.length));
      const end = path.indexOf(0);
      return { address: new TextDecoder().decode(end < 0 ? path : path.subarray(0, end)), port: 0 };
    }
    default:
      return undefined;
  }
}

/**
 * The network by which clients are counted: an IPv4 address, or the /64 of an IPv6 address, which normally
 * belongs to one customer.
 */
export function networkOf(address: string): string {
  if (!address.includes(":")) return address;
  const mapped = /^::ffff:(\d+\.\d+\.\d+\.\d+)$/.exec(address)?.[1];
  if (mapped !== undefined) return mapped;
  const [head = "", tail] = address.split("::");
  const left = head === "" ? [] : head.split(":");
  const right = tail === undefined || tail === "" ? [] : tail.split(":");
  const zeros = tail === undefined ? 0 : 8 - left.length - right.length;
  const groups = [...left, ...Array.from({ length: zeros }, () => "0"), ...right];
  return `${groups.slice(0, 4).join(":")}::/64`;
}
