// SPDX-License-Identifier: GPL-2.0-or-later
/** `--dry-run` and `--check` of the commands whose dry run began as a list of the selected VMs. */
import type { Named } from "../../client/resolve.ts";
import { VirtxError } from "../../model/error.ts";
import { mapConcurrently } from "../../std/concurrently.ts";
import type { Context } from "../core/command.ts";
import { ExitCode, exitCodeOf } from "../core/exit_code.ts";
import type { Input } from "../core/input.ts";
import { sanitize } from "../output/sanitize.ts";

const AT_ONCE = 8;

/** Whether the command only tells what it would do. */
export function isPreview(input: Input): boolean {
  return input.flag("dry-run") || input.flag("check");
}

/**
 * Makes the dry run of each VM, and prints what it says and why it is refused, in the order of the VMs.
 * @returns the refusals, by UUID
 */
export async function showRefusals<Vm extends Named>(
  { err, signal }: Pick<Context, "err" | "signal">,
  vms: readonly Vm[],
  dryRun: (vm: Vm, say: (text: string) => void) => Promise<void>,
): Promise<ReadonlyMap<string, VirtxError>> {
  const refusals = new Map<string, VirtxError>();
  const reports = await mapConcurrently(AT_ONCE, vms, async (vm) => {
    const lines: string[] = [];
    const say = (text: string): void => void lines.push(sanitize(`${vm.name}: ${text}`));
    await dryRun(vm, say).catch((error) => {
      if (!(error instanceof VirtxError) || signal.aborted) throw error;
      refusals.set(vm.uuid, error);
      say(`would be refused: ${error.message}`);
      for (const { message } of error.issues) if (!error.message.includes(message)) say(message);
    });
    return lines;
  });
  for (const line of reports.flat()) err.line(line);
  return refusals;
}

/** The exit code of `--check`, which is that of the real command. */
export function checkCode(vms: readonly Named[], refusals: ReadonlyMap<string, VirtxError>): ExitCode {
  const [first] = refusals.values();
  if (first === undefined) return ExitCode.ok;
  return vms.length === 1 ? exitCodeOf(first) : ExitCode.refused;
}
