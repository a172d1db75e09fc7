// SPDX-License-Identifier: GPL-2.0-or-later
import type { Listener } from "../../model/forwards.ts";
import { Netlink } from "./netlink.ts";
import { addressText, FAMILIES } from "./socket.ts";

const SOCK_DIAG_BY_FAMILY = 20;
/** The size of struct inet_diag_req_v2. */
const REQUEST_BYTES = 56;
/** An unconnected UDP socket is in the state TCP_CLOSE. */
const PROTOCOLS = { tcp: { number: 6, state: 10 }, udp: { number: 17, state: 7 } } as const;

/** Where this host's programs listen, by sock_diag(7). @throws VirtxError if the kernel lacks that */
export function readListeners(protocol: Listener["protocol"]): readonly Listener[] {
  using netlink = new Netlink("sockets");
  return (["ipv4", "ipv6"] as const).flatMap((family) => {
    const request = Buffer.alloc(REQUEST_BYTES);
    request.set([FAMILIES[family], PROTOCOLS[protocol].number]);
    request.writeUInt32LE(1 << PROTOCOLS[protocol].state, 4);
    return netlink.dump(SOCK_DIAG_BY_FAMILY, request).map(({ body }) => {
      const address = addressText(body.subarray(8, family === "ipv4" ? 12 : 24));
      const listen = address.startsWith("::ffff:") ? addressText(body.subarray(20, 24)) : address;
      // A socket on :: usually takes IPv4 too.
      return { protocol, ports: `${body.readUInt16BE(4)}`, listen: listen === "::" ? "" : listen };
    });
  });
}
