// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { formatUuid } from "../uuid.ts";

/**
 * How many bytes of an id identify the host. In a cluster of 1,000 hosts, the chance that two have the same
 * is one in 500 million.
 */
const HOST_BYTES = 6;

/**
 * Returns a new id for something that belongs to a host, such as an operation. It is a UUID of version 8 (RFC
 * 9562 §5.8) that begins with a hash of the host's UUID; the rest is random. So every host can tell from the
 * id alone which host it belongs to, and any host can create an id for another.
 */
export function newIdOfHost(host: string): string {
  const bytes = crypto.getRandomValues(new Uint8Array(16));
  bytes.set(hashOf(host));
  bytes[6] = (bytes[6] ?? 0) & 0x0f | 0x80;
  bytes[8] = (bytes[8] ?? 0) & 0x3f | 0x80;
  return formatUuid(bytes);
}

/** The host among these that an id belongs to, or undefined if there is none. */
export function hostOfId(id: string, hosts: Iterable<string>): string | undefined {
  const start = id.replaceAll("-", "").slice(0, 2 * HOST_BYTES);
  for (const host of hosts) if (hashOf(host).toHex() === start) return host;
  return undefined;
}

function hashOf(host: string): Uint8Array {
  return new Uint8Array(createHash("sha256").update(host).digest()).subarray(0, HOST_BYTES);
}
