// SPDX-License-Identifier: GPL-2.0-or-later
import type { Libc } from "../posix/libc.ts";

/** The only argument with which main.ts is the process of probe.ts. */
export const PROBE_ARGUMENT = "--iscsi-probe";

/** The running executable, also after an upgrade has replaced its file. */
const SELF = "/proc/self/exe";

/** The command that starts this program again as that process, with the same flags for the runtime. */
export function probeCommand(libc: Pick<Libc, "readKernelFile">): readonly string[] {
  if (Deno.build.standalone) return [SELF, PROBE_ARGUMENT];
  const words = libc.readKernelFile("/proc/self/cmdline").split("\0").slice(0, -1);
  return [SELF, ...words.slice(1, -Deno.args.length - 1), Deno.mainModule, PROBE_ARGUMENT];
}
