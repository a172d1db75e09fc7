// SPDX-License-Identifier: GPL-2.0-or-later
/** A TCP port of 127.0.0.1 at which nobody listens now. */
export function freePort(): number {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  return listener.addr.port;
}
