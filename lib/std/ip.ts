// SPDX-License-Identifier: GPL-2.0-or-later
/** IP addresses as text and as bytes. Browsers run this as well, and have no node:net. */
import ipaddr from "ipaddr.js";

/**
 * Reads an IP address in its usual form. Undefined for IPv4 in octal, hexadecimal or short form, which
 * programs read differently, and for IPv6 with a zone, which only has a meaning on one machine.
 */
export function parseIp(text: string): ipaddr.IPv4 | ipaddr.IPv6 | undefined {
  if (ipaddr.IPv4.isValidFourPartDecimal(text)) return ipaddr.IPv4.parse(text);
  // ipaddr.js also takes those forms inside IPv6, and reads ::1.2.3.4 as ::ffff:1.2.3.4. URLs are strict.
  const url = /^[\da-f:.]+$/i.test(text) ? URL.parse(`http://[${text}]`) : null;
  return url ? ipaddr.IPv6.parse(url.hostname.slice(1, -1)) : undefined;
}

/** Formats the 16 bytes of an IPv6 address by RFC 5952 (§4, §5), IPv4-mapped ones as `::ffff:192.0.2.1`. */
export function ipv6Text(bytes: Uint8Array): string {
  const address = new ipaddr.IPv6([...bytes]);
  return address.isIPv4MappedAddress() ? `::ffff:${address.toIPv4Address()}` : address.toRFC5952String();
}

/** Whether a text is the IP address of one interface: not a name, a wildcard, loopback or multicast. */
export function isUnicastAddress(text: string): boolean {
  const address = parseIp(text);
  if (address === undefined || address.kind() === "ipv6" && text.includes(".")) return false;
  const unusable = address.kind() === "ipv4"
    ? ["0.0.0.0/8", "127.0.0.0/8", "224.0.0.0/3"]
    : ["::/16", "fe80::/16", "ff00::/8"];
  return !unusable.some((range) => address.match(ipaddr.parseCIDR(range)));
}
