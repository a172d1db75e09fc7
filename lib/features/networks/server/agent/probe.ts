// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../../../model/error.ts";
import { openLibc } from "../../../../posix/open_libc.ts";
import { O_CLOEXEC, O_NONBLOCK } from "../../../../posix/symbols.ts";
import { delay } from "../../../../std/delay.ts";
import { PROBE_TYPE } from "../plan.ts";

const AF_PACKET = 17, SOCK_RAW = 3, HEADER_BYTES = 14, UUID_BYTES = 36;
const ROUNDS = 3, ROUND_MS = 100;

const SYMBOLS = {
  socket: { parameters: ["i32", "i32", "i32"], result: "i32" },
  bind: { parameters: ["i32", "buffer", "u32"], result: "i32" },
  read: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  write: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  close: { parameters: ["i32"], result: "i32" },
} as const;

/** Broadcasts test frames on a network's bridge, and notes those of other hosts. See packet(7). */
export class Probe implements Disposable {
  readonly began: number = performance.now();
  readonly #libc = openLibc(SYMBOLS);
  readonly #socket: number = this.#libc.symbols.socket(AF_PACKET, SOCK_RAW | O_NONBLOCK | O_CLOEXEC, 0);
  readonly #timer = setInterval(() => this.heard(), 10);
  readonly #frame = Buffer.alloc(1 << 17);
  readonly #heard = new Map<string, number>();

  /** @param id a UUID that tells this check from others */
  constructor(private readonly id: string, ifindex: number, private readonly mtu: number) {
    const address = Buffer.alloc(20); // struct sockaddr_ll
    address.writeUInt16LE(AF_PACKET, 0);
    address.writeUInt16BE(PROBE_TYPE, 2);
    address.writeInt32LE(ifindex, 4);
    if (this.#libc.symbols.bind(this.#socket, address, address.length) === 0) return;
    this[Symbol.dispose]();
    throw new VirtxError("conflict", "cannot open a packet socket");
  }

  /** Sends small and full-sized frames. @param host this host's UUID */
  async send(host: string): Promise<void> {
    const frame = Buffer.alloc(HEADER_BYTES + this.mtu).fill(255, 0, 6);
    frame.set([2, ...crypto.getRandomValues(new Uint8Array(5))], 6);
    frame.writeUInt16BE(PROBE_TYPE, 12);
    frame.write(this.id + host, HEADER_BYTES);
    for (let round = 0; round < ROUNDS; round++) {
      for (const bytes of [HEADER_BYTES + 2 * UUID_BYTES, frame.length]) {
        this.#libc.symbols.write(this.#socket, frame, BigInt(bytes));
      }
      await delay(ROUND_MS);
    }
  }

  /** The largest payload that has arrived from each host. */
  heard(): ReadonlyMap<string, number> {
    const frame = this.#frame, at = HEADER_BYTES + UUID_BYTES;
    for (let count = 0; count < 10_000; count++) {
      const bytes = Number(this.#libc.symbols.read(this.#socket, frame, BigInt(frame.length)));
      if (bytes < 0) break;
      if (bytes < at + UUID_BYTES || frame.toString("latin1", HEADER_BYTES, at) !== this.id) continue;
      const host = frame.toString("latin1", at, at + UUID_BYTES);
      this.#heard.set(host, Math.max(bytes - HEADER_BYTES, this.#heard.get(host) ?? 0));
    }
    return this.#heard;
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#libc.symbols.close(this.#socket);
    this.#libc.close();
  }
}
