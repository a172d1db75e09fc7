// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { parseAddress, type SocketAddress } from "../std/address.ts";
import { ipv6Text } from "../std/ip.ts";

/** Parses the address of an agent: `host:port` or `[IPv6]:port`. @throws VirtxError `invalid` */
export function parseAgentAddress(text: string): SocketAddress {
  const address = parseAddress(text);
  if (address === undefined || address.port === 0) {
    throw new VirtxError("invalid", `"${text}" is not host:port or [IPv6 address]:port`);
  }
  return address;
}

/**
 * The text of an IP address, from the 4 or 16 bytes of Go's net.IP. IPv4 addresses can have either length,
 * depending on the agent and the path; with 16 bytes they are IPv4-mapped (RFC 4291 §2.5.5.2). IPv6 addresses
 * are written as in RFC 5952. Any other length, which a member could make up, gives "".
 */
export function ipText(bytes: Uint8Array): string {
  switch (bytes.length) {
    case 4:
      return bytes.join(".");
    case 16:
      return ipv6Text(bytes).replace(/^::ffff:(?=\d+\.)/, "");
    default:
      return "";
  }
}
