// SPDX-License-Identifier: GPL-2.0-or-later
/** The kernel's table of connections, see linux/netfilter/nfnetlink_conntrack.h. */
import { attribute, encodeAttribute, Netlink, NetlinkError } from "./netlink.ts";
import { addressText, FAMILIES } from "./socket.ts";

const MESSAGES = { update: 0x100, get: 0x101, delete: 0x102 } as const;
const CTA = { original: 1, reply: 2, status: 3, protocolInfo: 4, mark: 8, zone: 18, markMask: 21 } as const;
const TUPLE = { addresses: 1, protocol: 2 } as const;
const PROTOCOL = { number: 1, sourcePort: 2, destinationPort: 3 } as const;
const TCP_INFO = { all: 1, state: 1, flags: 4 } as const;
const STATUS = { expected: 1, seenReply: 2 } as const;
/** TIME_WAIT and CLOSE. */
const CLOSED_STATES = [7, 8];
/** The kernel sets it where it has missed the handshake. */
const TCP_BE_LIBERAL = 8;
const NLA_F_NESTED = 0x8000;
const NFGENMSG_BYTES = 4;
const ENOENT = 2;

export interface Endpoint {
  readonly address: string;
  /** 0 if the protocol has none. */
  readonly port: number;
}

/** An entry of the table. The source has sent the first packet that this host saw. */
export interface Flow {
  readonly protocol: number;
  readonly source: Endpoint;
  readonly destination: Endpoint;
  /** The same after NAT. */
  readonly natSource: Endpoint;
  readonly natDestination: Endpoint;
  readonly zone: number;
  readonly mark: number;
  /** Whether it was answered, is not closed, and does not belong to another connection. */
  readonly isEstablished: boolean;
  /** Whether it is TCP and was picked up in mid-stream, so that either end may be its client. */
  readonly isPickedUp: boolean;
  /** The start of a request about it. */
  readonly key: Buffer;
}

/** Errors: VirtxError conflict. */
export class Conntrack implements Disposable {
  /** Two sockets, so that entries can be changed during a dump. */
  readonly #dumps = new Netlink("netfilter");
  readonly #changes = new Netlink("netfilter");

  *flows(only: { readonly protocol?: number; readonly mark?: number } = {}): Generator<Flow> {
    const filter = only.mark === undefined
      ? []
      : [bigEndian(CTA.mark, only.mark), bigEndian(CTA.markMask, 0xffffffff)];
    const request = Buffer.concat([Buffer.alloc(NFGENMSG_BYTES), ...filter]);
    for (const { body } of this.#dumps.answers(MESSAGES.get, request)) {
      const flow = parseFlow(body, only.protocol);
      if (flow) yield flow;
    }
  }

  delete({ key }: Flow): void {
    this.#change(MESSAGES.delete, key);
  }

  mark({ key }: Flow, mark: number): void {
    this.#change(MESSAGES.update, Buffer.concat([key, bigEndian(CTA.mark, mark)]));
  }

  [Symbol.dispose](): void {
    this.#dumps[Symbol.dispose]();
    this.#changes[Symbol.dispose]();
  }

  #change(type: number, body: Buffer): void {
    try {
      this.#changes.request(type, body);
    } catch (error) {
      const hasExpired = error instanceof NetlinkError && error.errno === ENOENT;
      if (!hasExpired) throw error;
    }
  }
}

function parseFlow(body: Buffer, wantedProtocol: number | undefined): Flow | undefined {
  const field = (type: number): Buffer | undefined => attribute(body, type, NFGENMSG_BYTES);
  const family = body.readUInt8(0);
  const original = field(CTA.original);
  const protocol = attribute(attribute(original, TUPLE.protocol), PROTOCOL.number)?.[0];
  // A deletion without a tuple would flush the whole table.
  if (!original || protocol === undefined || protocol !== (wantedProtocol ?? protocol)) return undefined;
  const [source, destination] = endpointsOf(original, family);
  const [natDestination, natSource] = endpointsOf(field(CTA.reply), family);
  if (!source || !destination || !natSource || !natDestination) return undefined;
  const zone = field(CTA.zone);
  const status = field(CTA.status)?.readUInt32BE(0) ?? 0;
  const tcp = attribute(field(CTA.protocolInfo), TCP_INFO.all);
  return {
    protocol,
    source,
    destination,
    natSource,
    natDestination,
    zone: zone?.readUInt16BE(0) ?? 0,
    mark: field(CTA.mark)?.readUInt32BE(0) ?? 0,
    isEstablished: (status & (STATUS.expected | STATUS.seenReply)) === STATUS.seenReply &&
      !CLOSED_STATES.includes(attribute(tcp, TCP_INFO.state)?.[0] ?? 0),
    isPickedUp: ((attribute(tcp, TCP_INFO.flags)?.[0] ?? 0) & TCP_BE_LIBERAL) !== 0,
    key: Buffer.concat([
      Buffer.of(family, 0, 0, 0),
      encodeAttribute(CTA.original | NLA_F_NESTED, original),
      ...zone ? [encodeAttribute(CTA.zone, zone)] : [],
    ]),
  };
}

/** A tuple's source and destination. */
function endpointsOf(tuple: Buffer | undefined, family: number): readonly (Endpoint | undefined)[] {
  const firstAddress = family === FAMILIES.ipv4 ? 1 : 3;
  return [PROTOCOL.sourcePort, PROTOCOL.destinationPort].map((portType, at) => {
    const address = attribute(attribute(tuple, TUPLE.addresses), firstAddress + at);
    const port = attribute(attribute(tuple, TUPLE.protocol), portType)?.readUInt16BE(0) ?? 0;
    return address && { address: addressText(address), port };
  });
}

function bigEndian(type: number, value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return encodeAttribute(type, bytes);
}
