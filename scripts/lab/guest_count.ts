// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../../lib/std/delay.ts";
import { QEMU_PROCESS } from "./packaging.ts";

/** How long a process may take to start or to end. One that hangs at that still counts. */
const TRANSITION_MS = 2_000;
const POLL_MS = 10;

/** Counts the QEMU processes in a proc(5) file system that run a guest. */
export async function countGuests(proc: string): Promise<number> {
  let guests = 0;
  for await (const entry of Deno.readDir(proc)) {
    if (!/^\d+$/.test(entry.name)) continue;
    const name = await readIfAlive(`${proc}/${entry.name}/comm`);
    if (name === undefined || !QEMU_PROCESS.test(name)) continue;
    const command = await commandLine(`${proc}/${entry.name}`);
    // virtxd and libvirt ask a QEMU without a machine for its devices.
    if (command !== undefined && !command.includes("\0none,accel=")) guests++;
  }
  return guests;
}

/** Undefined if the process has ended. The kernel shows an empty line while a process starts or ends. */
async function commandLine(process: string): Promise<string | undefined> {
  const deadline = performance.now() + TRANSITION_MS;
  for (;;) {
    const command = await readIfAlive(`${process}/cmdline`);
    if (command !== "" || performance.now() > deadline) return command;
    await delay(POLL_MS);
  }
}

function readIfAlive(path: string): Promise<string | undefined> {
  return Deno.readTextFile(path).catch(() => undefined);
}
