// SPDX-License-Identifier: GPL-2.0-or-later
/** Where something listens on the network. */
export interface SocketAddress {
  /** A name or an IP address; an IPv6 address has no brackets. */
  readonly hostname: string;
  readonly port: number;
}

/** Reads `host:port` or `[IPv6]:port`; undefined if the text is neither. */
export function parseAddress(text: string): SocketAddress | undefined {
  const match = /^(?:\[([0-9a-f:.]+)\]|([^:[\]\s]+)):(\d{1,5})$/i.exec(text);
  const hostname = match?.[1] ?? match?.[2], port = Number(match?.[3]);
  return hostname === undefined || port > 65_535 ? undefined : { hostname, port };
}

/** As people and URLs write it: `host:port` or `[IPv6]:port`. */
export function formatAddress({ hostname, port }: SocketAddress): string {
  return `${bracketed(hostname)}:${port}`;
}

/** A host as URLs write it: an IPv6 address in brackets, all else as it is. */
export function bracketed(hostname: string): string {
  return hostname.includes(":") ? `[${hostname}]` : hostname;
}

/** A host without the brackets that an IPv6 address has in URLs. */
export function unbracketed(hostname: string): string {
  return hostname.replace(/^\[(.*)\]$/, "$1");
}

/**
 * Formats the 16 bytes of an IPv6 address by RFC 5952 (§4, §5), IPv4-mapped ones as `::ffff:192.0.2.1`.
 */
export function ipv6Text(bytes: Uint8Array): string {
  const view = new DataView(bytes.buffer, bytes.byteOffset);
  const groups = Array.from({ length: 8 }, (_, at) => view.getUint16(2 * at));
  const isMapped = groups.slice(0, 5).every((group) => group === 0) && groups[5] === 0xffff;
  if (isMapped) return `::ffff:${bytes.subarray(12).join(".")}`;
  let start = 0, length = 0;
  for (let at = 0; at < 8;) {
    let end = at;
    while (end < 8 && groups[end] === 0) end++;
    if (end - at > length) [start, length] = [at, end - at];
    at = end + 1;
  }
  const hex = (from: number, to?: number) =>
    groups.slice(from, to).map((group) => group.toString(16)).join(":");
  return length < 2 ? hex(0) : `${hex(0, start)}::${hex(start + length)}`;
}

/** Whether a text is the IP address of one interface: not a name, a wildcard, loopback or multicast. */
export function isUnicastAddress(text: string): boolean {
  if (!/^([\d.]+|[\da-f]*:[\da-f:]+)$/i.test(text)) return false;
  const host = URL.parse(`http://${bracketed(text)}`)?.hostname ?? "";
  if (host.startsWith("[")) return !/^\[(::|ff..:|fe80:)/.test(host);
  const first = parseInt(host);
  return host === text && first > 0 && first !== 127 && first < 224;
}
