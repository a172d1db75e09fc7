// SPDX-License-Identifier: GPL-2.0-or-later
import { forEachConcurrently } from "../../std/concurrently.ts";
import type { Context } from "../core/command.ts";
import { groupedWarnings } from "../output/grouped_warnings.ts";
import { sanitize } from "../output/sanitize.ts";

const AT_ONCE = 8;

/** Prints what a change would cost each VM, before its question or in its dry run. */
export async function showWarnings<Vm extends { readonly name: string }>(
  { err }: Pick<Context, "err">,
  vms: readonly Vm[],
  warningOf: (vm: Vm) => Promise<string | undefined>,
): Promise<void> {
  const found = new Map<Vm, string | undefined>();
  await forEachConcurrently(AT_ONCE, vms, async (vm) => void found.set(vm, await warningOf(vm)));
  const warnings = vms.map((vm) => ({ name: vm.name, warning: found.get(vm) }));
  for (const line of groupedWarnings(warnings)) err.line(sanitize(line));
}
