// SPDX-License-Identifier: GPL-2.0-or-later
import type { Libc } from "./libc.ts";

/** The running executable, also after an upgrade has replaced its file. */
const SELF = "/proc/self/exe";

/** The command that starts this program again with other arguments, and the same flags for the runtime. */
export function selfCommand(libc: Pick<Libc, "readKernelFile">, args: readonly string[]): readonly string[] {
  if (Deno.build.standalone) return [SELF, ...args];
  const words = libc.readKernelFile("/proc/self/cmdline").split("\0").slice(0, -1);
  return [SELF, ...words.slice(1, -Deno.args.length - 1), Deno.mainModule, ...args];
}
