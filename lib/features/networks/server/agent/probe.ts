// SPDX-License-Identifier: GPL-2.0-or-later
import { deviceAddress, RawSocket } from "../kernel/socket.ts";
import { delay } from "../../../../std/delay.ts";
import { PROBE_TYPE } from "../plan.ts";

const HEADER_BYTES = 14, UUID_BYTES = 36;
const ROUNDS = 3, ROUND_MS = 100;

/** Broadcasts test frames on a network's bridge, and notes those of other hosts. See packet(7). */
export class Probe implements Disposable {
  readonly began: number = performance.now();
  readonly #socket: RawSocket;
  readonly #timer: ReturnType<typeof setInterval>;
  readonly #heard = new Map<string, number>();

  /** @param id a UUID that tells this check from others */
  constructor(private readonly id: string, ifindex: number, private readonly mtu: number) {
    this.#socket = new RawSocket("packet", 0, deviceAddress(ifindex, PROBE_TYPE));
    this.#timer = setInterval(() => this.heard(), 10);
  }

  /** Sends small and full-sized frames. @param host this host's UUID */
  async send(host: string): Promise<void> {
    const frame = Buffer.alloc(HEADER_BYTES + this.mtu).fill(255, 0, 6);
    frame.set([2, ...crypto.getRandomValues(new Uint8Array(5))], 6);
    frame.writeUInt16BE(PROBE_TYPE, 12);
    frame.write(this.id + host, HEADER_BYTES);
    for (let round = 0; round < ROUNDS; round++) {
      for (const bytes of [HEADER_BYTES + 2 * UUID_BYTES, frame.length]) {
        this.#socket.send(frame.subarray(0, bytes));
      }
      await delay(ROUND_MS);
    }
  }

  /** The largest payload that has arrived from each host. */
  heard(): ReadonlyMap<string, number> {
    const at = HEADER_BYTES + UUID_BYTES;
    for (let count = 0; count < 10_000; count++) {
      const frame = this.#socket.receive();
      if (!frame) break;
      const bytes = frame.length;
      if (bytes < at + UUID_BYTES || frame.toString("latin1", HEADER_BYTES, at) !== this.id) continue;
      const host = frame.toString("latin1", at, at + UUID_BYTES);
      this.#heard.set(host, Math.max(bytes - HEADER_BYTES, this.#heard.get(host) ?? 0));
    }
    return this.#heard;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#socket[Symbol.dispose]();
  }
}
