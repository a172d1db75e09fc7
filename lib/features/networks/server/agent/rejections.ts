// SPDX-License-Identifier: GPL-2.0-or-later
import { deviceAddress, FAMILIES, RawSocket } from "../kernel/socket.ts";
import { type Packet, rejectionOf } from "./packets.ts";
import { REJECTION_MARK } from "./rules/syntax.ts";

const IPPROTO_RAW = 255;

/**
 * Answers the packets that reject rules have dropped. nftables cannot: on a bridge, it only rejects before
 * the receiving port is known.
 */
export class Rejections implements Disposable {
  readonly #sockets = new Map<string, RawSocket>();

  /** Answers a sender on the same network. @param ethernet the packet's Ethernet header */
  onBridge(packet: Packet, ethernet: Buffer, bridgeIndex: number): void {
    const answer = rejectionOf(packet);
    if (!answer) return;
    const socket = this.#sockets.getOrInsertComputed("packet", () => new RawSocket("packet", 0));
    const frame = Buffer.concat([
      ethernet.subarray(6, 12),
      ethernet.subarray(0, 6),
      ethernet.subarray(12, 14),
      answer,
    ]);
    socket.mark(REJECTION_MARK);
    socket.send(frame, deviceAddress(bridgeIndex, ethernet.readUInt16BE(12)));
  }

  /** Answers a packet that this host has sent or routed, so that its NAT is undone. */
  byRoute(packet: Packet): void {
    const answer = rejectionOf(packet);
    if (!answer) return;
    const family = `ipv${packet.family}` as const;
    const address = Buffer.alloc(28); // struct sockaddr_in or sockaddr_in6
    address.writeUInt16LE(FAMILIES[family], 0);
    address.set(packet.source, packet.family === 4 ? 4 : 8);
    this.#sockets.getOrInsertComputed(family, () => new RawSocket(family, IPPROTO_RAW)).send(answer, address);
  }

  [Symbol.dispose](): void {
    for (const socket of this.#sockets.values()) socket[Symbol.dispose]();
  }
}
