// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads the headers of logged packets, and builds the answers to rejected ones. */

const TCP = 6;
const UDP = 17;
const ICMP = {
  4: { protocol: 1, echoRequest: 8, portUnreachable: [3, 3] },
  6: { protocol: 58, echoRequest: 128, portUnreachable: [1, 4] },
} as const;
const TCP_FLAGS = { fin: 1, syn: 2, rst: 4, ack: 16 } as const;
const TCP_HEADER_BYTES = 20;
/** Hop-by-hop options, routing, fragment and destination options. They may hide an ICMP error. */
const IPV6_EXTENSIONS = [0, 43, 44, 60];
const HOP_LIMIT = 64;

export interface Packet {
  readonly family: 4 | 6;
  readonly protocol: number;
  readonly source: Buffer;
  readonly destination: Buffer;
  /** The destination port, or 0. */
  readonly port: number;
  /** As much as was captured, from the IP header on. */
  readonly bytes: Buffer;
  /** The same from the transport header on. Empty for a later fragment. */
  readonly payload: Buffer;
  /** The payload's full length. */
  readonly payloadBytes: number;
}

/** Undefined unless the bytes begin with an IP header. */
export function parsePacket(bytes: Buffer): Packet | undefined {
  const first = bytes[0] ?? 0;
  const family = first >> 4;
  if (family !== 4 && family !== 6) return undefined;
  const isV4 = family === 4;
  const headerBytes = isV4 ? 4 * (first & 15) : 40;
  if (headerBytes < 20 || bytes.length < headerBytes) return undefined;
  const protocol = bytes.readUInt8(isV4 ? 9 : 6);
  const isLaterFragment = isV4 && (bytes.readUInt16BE(6) & 0x1fff) !== 0;
  const payload = bytes.subarray(isLaterFragment ? bytes.length : headerBytes);
  return {
    family,
    protocol,
    source: isV4 ? bytes.subarray(12, 16) : bytes.subarray(8, 24),
    destination: isV4 ? bytes.subarray(16, 20) : bytes.subarray(24, 40),
    port: [TCP, UDP].includes(protocol) && payload.length >= 4 ? payload.readUInt16BE(2) : 0,
    bytes,
    payload,
    payloadBytes: isV4 ? bytes.readUInt16BE(2) - headerBytes : bytes.readUInt16BE(4),
  };
}

/**
 * The IP packet that refuses another: a TCP reset, or ICMP's "port unreachable". Resets, ICMP errors and
 * multicast get none.
 */
export function rejectionOf(packet: Packet): Buffer<ArrayBuffer> | undefined {
  const { family, protocol, payload, source, destination } = packet;
  const isUnicast = ([first = 0]: Buffer): boolean =>
    first > 0 && first < (family === 4 ? 224 : 255) && first !== 127;
  if (payload.length < 8 || !isUnicast(source) || !isUnicast(destination)) return undefined;
  if (protocol === TCP) return resetOf(packet);
  const icmp = ICMP[family];
  if (protocol === icmp.protocol ? payload[0] !== icmp.echoRequest : IPV6_EXTENSIONS.includes(protocol)) {
    return undefined;
  }
  const message = Buffer.concat([Buffer.alloc(8), packet.bytes]);
  message.set(icmp.portUnreachable);
  message.writeUInt16BE(
    family === 4 ? checksum(message) : transportChecksum(packet, icmp.protocol, message),
    2,
  );
  return replyTo(packet, icmp.protocol, message);
}

/** What a closed port answers. */
function resetOf(packet: Packet): Buffer<ArrayBuffer> | undefined {
  const { payload, payloadBytes } = packet;
  const flags = payload[13] ?? 0;
  if (payload.length < TCP_HEADER_BYTES || flags & TCP_FLAGS.rst) return undefined;
  const reset = Buffer.alloc(TCP_HEADER_BYTES);
  reset.writeUInt16BE(payload.readUInt16BE(2), 0);
  reset.writeUInt16BE(payload.readUInt16BE(0), 2);
  reset[12] = TCP_HEADER_BYTES / 4 << 4;
  if (flags & TCP_FLAGS.ack) {
    reset.writeUInt32BE(payload.readUInt32BE(8), 4);
    reset[13] = TCP_FLAGS.rst;
  } else {
    const dataBytes = payloadBytes - 4 * (payload.readUInt8(12) >> 4);
    const controls = [TCP_FLAGS.syn, TCP_FLAGS.fin].filter((flag) => flags & flag).length;
    reset.writeUInt32BE(payload.readUInt32BE(4) + dataBytes + controls >>> 0, 8);
    reset[13] = TCP_FLAGS.rst | TCP_FLAGS.ack;
  }
  reset.writeUInt16BE(transportChecksum(packet, TCP, reset), 16);
  return replyTo(packet, TCP, reset);
}

function replyTo(
  { family, source, destination }: Packet,
  protocol: number,
  payload: Buffer,
): Buffer<ArrayBuffer> {
  const start = family === 4
    ? [0x45, 0, 0, 0, 0, 0, 0, 0, HOP_LIMIT, protocol, 0, 0]
    : [0x60, 0, 0, 0, 0, 0, protocol, HOP_LIMIT];
  const header = Buffer.concat([Buffer.from(start), destination, source]);
  if (family === 6) header.writeUInt16BE(payload.length, 4);
  else {
    header.writeUInt16BE(header.length + payload.length, 2);
    header.writeUInt16BE(checksum(header), 10);
  }
  return Buffer.concat([header, payload]);
}

/** The pseudo-headers of both IP versions have the same sum as this one. */
function transportChecksum({ source, destination }: Packet, protocol: number, payload: Buffer): number {
  const rest = Buffer.from([0, protocol, payload.length >> 8, payload.length & 255]);
  return checksum(Buffer.concat([source, destination, rest, payload]));
}

function checksum(bytes: Buffer): number {
  let sum = bytes.reduce((sum, byte, at) => sum + (at % 2 === 0 ? byte << 8 : byte), 0);
  while (sum > 0xffff) sum = (sum & 0xffff) + (sum >> 16);
  return ~sum & 0xffff;
}
