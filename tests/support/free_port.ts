// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A TCP port of 127.0.0.1 at which nobody listens now. It is below Linux's ephemeral range, so that neither a
 * listener on port 0 nor an outgoing connection takes it before the caller does.
 */
export function freePort(): number {
  for (;;) {
    try {
      using listener = Deno.listen({ hostname: "127.0.0.1", port: 20_000 + next++ % 10_000 });
      return listener.addr.port;
    } catch (error) {
      if (!(error instanceof Deno.errors.AddrInUse)) throw error;
    }
  }
}

let next = Math.floor(Math.random() * 10_000);
