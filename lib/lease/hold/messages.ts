// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The datagrams between hosts: an HMAC-SHA-256 of a JSON text, and that text. Their key is in /vms/lock, so
 * they are as trustworthy as the leases, and need neither virtxd nor its certificates.
 */
import { createHmac, timingSafeEqual } from "node:crypto";
import * as z from "zod";
import { HOLD_PORT } from "../../model/lease.ts";
import { parseIfJson } from "../../std/json.ts";

const MAC_BYTES = 32;

const Message = z.discriminatedUnion("kind", [
  z.object({
    kind: z.literal("question"),
    /** Comes back in the answer, so that an old one is not taken for new. */
    echo: z.tuple([z.string(), z.number()]),
    /** What the asker counts on if it wants a promise. */
    terms: z.object({ ids: z.number(), forS: z.number() }).optional(),
  }),
  z.object({
    kind: z.literal("answer"),
    echo: z.tuple([z.string(), z.number()]),
    host: z.string(),
    isPromised: z.boolean(),
    isHolding: z.boolean(),
  }),
]);
export type HoldMessage = z.infer<typeof Message>;

export function encodeMessage(message: HoldMessage, key: string): Uint8Array {
  const text = new TextEncoder().encode(JSON.stringify(message));
  return new Uint8Array([...macOf(text, key), ...text]);
}

/** Undefined unless it is a message that was signed with this key. */
export function decodeMessage(datagram: Uint8Array, key: string): HoldMessage | undefined {
  const text = datagram.subarray(MAC_BYTES);
  if (text.length === 0 || !timingSafeEqual(datagram.subarray(0, MAC_BYTES), macOf(text, key))) {
    return undefined;
  }
  return Message.safeParse(parseIfJson(text)).data;
}

function macOf(text: Uint8Array, key: string): Uint8Array {
  return createHmac("sha256", key).update(text).digest();
}

/** A socket for these messages. Whoever asks has to repeat the question, so a failure to send is a loss. */
export class HoldSocket implements Disposable {
  readonly #socket: Deno.DatagramConn;

  /** @param port 0 for one that only asks */
  constructor(hostname: string, port: number, private readonly key: string) {
    this.#socket = Deno.listenDatagram({ transport: "udp", hostname, port });
  }

  async send(message: HoldMessage, hostname: string, port: number = HOLD_PORT): Promise<void> {
    await this.#socket.send(encodeMessage(message, this.key), { transport: "udp", hostname, port })
      .catch(() => {});
  }

  /** Ends when the socket is disposed. */
  async *messages(): AsyncGenerator<readonly [HoldMessage, Deno.NetAddr]> {
    for await (const [datagram, from] of this.#socket) {
      const message = decodeMessage(datagram, this.key);
      if (message !== undefined) yield [message, from as Deno.NetAddr];
    }
  }

  [Symbol.dispose](): void {
    this.#socket.close();
  }
}
