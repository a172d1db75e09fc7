// SPDX-License-Identifier: GPL-2.0-or-later
import type { Libc } from "./libc.ts";

/** 127.0.0.1 as /proc/net/tcp has it on a little-endian machine. */
const LOOPBACK = "0100007F";
const ESTABLISHED = "01";

/**
 * Whether a connection from one port of 127.0.0.1 to another comes from the user of this process. TCP itself
 * does not tell that.
 */
export function isOwnConnection(
  libc: Libc,
  ports: { readonly from: number; readonly to: number },
): boolean {
  const self = /^Uid:\s+\d+\s+(\d+)/m.exec(libc.readKernelFile("/proc/self/status"))?.[1];
  const address = (port: number) => `${LOOPBACK}:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  // Java connects by IPv6 sockets, whose addresses end with the mapped one.
  const tables = [libc.readKernelFile("/proc/net/tcp"), libc.findKernelFile("/proc/net/tcp6") ?? ""];
  const is = (field: string | undefined, port: number) =>
    field === address(port) || field === `0000000000000000FFFF0000${address(port)}`;
  for (const line of tables.join("").split("\n")) {
    const [, local, remote, state, , , , user] = line.trim().split(/ +/);
    if (is(local, ports.from) && is(remote, ports.to) && state === ESTABLISHED) return user === self;
  }
  return false;
}
