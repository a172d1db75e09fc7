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
