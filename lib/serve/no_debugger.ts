// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { BlockedSigusr1 } from "../posix/blocked_signal.ts";
import { Libc } from "../posix/libc.ts";
import { openLibc } from "../posix/open_libc.ts";

/**
 * At SIGUSR1, `deno run` opens its debugger on loopback, through which every local user could run code as
 * root. It has no flag against that. So the signal is blocked, and since the runtime's other threads exist
 * already, the process executes itself again: then all threads inherit the mask. A compiled program has no
 * such debugger.
 * @throws VirtxError unavailable
 */
export function keepDebuggerClosed(): void {
  if (Deno.build.standalone) return;
  using signal = new BlockedSigusr1();
  if (signal.block()) return;
  using libc = Libc.open();
  const words = libc.readKernelFile("/proc/self/cmdline").split("\0").slice(0, -1).map(cString);
  const argv = new BigUint64Array([...words.map(addressOf), 0n]);
  using exec = openLibc({ execv: { parameters: ["buffer", "buffer"], result: "i32" } });
  exec.symbols.execv(cString(Deno.execPath()), argv);
  throw new VirtxError("unavailable", `Cannot execute ${Deno.execPath()} with its ${words.length} arguments`);
}

function cString(text: string): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(`${text}\0`);
}

function addressOf(bytes: Uint8Array<ArrayBuffer>): bigint {
  return Deno.UnsafePointer.value(Deno.UnsafePointer.of(bytes));
}
