// SPDX-License-Identifier: GPL-2.0-or-later
import type { Libc } from "../posix/libc.ts";
import { selfCommand } from "../posix/self_command.ts";

/** The only argument with which main.ts is the process of probe.ts. */
export const PROBE_ARGUMENT = "--iscsi-probe";

/** The command that starts this program again as that process, with the same flags for the runtime. */
export function probeCommand(libc: Pick<Libc, "readKernelFile">): readonly string[] {
  return selfCommand(libc, [PROBE_ARGUMENT]);
}
