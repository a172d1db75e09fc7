// SPDX-License-Identifier: GPL-2.0-or-later
import { Libc } from "./libc.ts";
import { hasLibc } from "./platform.ts";

/** 127.0.0.1 as /proc/net/tcp has it on a little-endian machine. */
const LOOPBACK = "0100007F";
/** The inode of a socket that its process has closed. The kernel then lists it as root's. */
const ORPHANED = "0";

interface Ports {
  readonly from: number;
  readonly to: number;
}

const TIMEOUT_MS = 10_000;

/**
 * Whether a connection from one port of 127.0.0.1 to another comes from the user of this process. TCP itself
 * does not tell that. For Linux and macOS.
 */
export async function isOwnConnection(ports: Ports, os: string = Deno.build.os): Promise<boolean> {
  if (os === "darwin") {
    const selection = ["-a", `-u${Deno.uid()}`, `-iTCP@127.0.0.1:${ports.from}`];
    const sockets = await outputOf("lsof", ["-nP", "-Fn", ...selection]);
    return sockets.split("\n").includes(`n127.0.0.1:${ports.from}->127.0.0.1:${ports.to}`);
  }
  const tables = await kernelText(["/proc/self/status", "/proc/net/tcp", "/proc/net/tcp6"]);
  const self = /^Uid:\s+\d+\s+(\d+)/m.exec(tables)?.[1];
  const address = (port: number) => `${LOOPBACK}:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  // Java connects by IPv6 sockets, whose addresses end with the mapped one.
  const is = (field: string | undefined, port: number) =>
    field === address(port) || field === `0000000000000000FFFF0000${address(port)}`;
  for (const line of tables.split("\n")) {
    const [, local, remote, , , , , user, , inode] = line.trim().split(/ +/);
    if (is(local, ports.from) && is(remote, ports.to) && inode !== ORPHANED) return user === self;
  }
  return false;
}

/** The files that exist, joined. The runtime opens /proc only for programs that have all permissions. */
async function kernelText(paths: readonly string[]): Promise<string> {
  if (!hasLibc()) return await outputOf("cat", paths);
  using libc = Libc.open();
  return paths.map((path) => libc.findKernelFile(path) ?? "").join("");
}

async function outputOf(program: string, args: readonly string[]): Promise<string> {
  const command = new Deno.Command(program, { args: [...args], signal: AbortSignal.timeout(TIMEOUT_MS) });
  return new TextDecoder().decode((await command.output()).stdout);
}
