// SPDX-License-Identifier: GPL-2.0-or-later
import { withFreeNumbers } from "../../model/definition/free_paths.ts";
import { VirtxError } from "../../model/error.ts";
import { allDisks, isProvisioned } from "../../model/vm.ts";
import { isSameData } from "../../std/json.ts";
import type { VmUseCases } from "../interfaces/use_cases.ts";

/**
 * Creates a VM, with other numbers for those paths in `renumber` that are taken. It looks for free ones only
 * after a refusal, because that repeats all checks and a generated path is rarely taken.
 */
export async function createRenumbering(
  vms: Pick<VmUseCases, "create" | "checkCreate">,
  ...[{ renumber = [], ...options }, uuid, control]: Parameters<VmUseCases["create"]>
): Promise<string> {
  try {
    return await vms.create(options, uuid, control);
  } catch (error) {
    if (renumber.length === 0 || !refusesPath(error)) throw error;
    // A token's scope was checked for the paths in the request. Only a new disk cannot be somebody's data.
    const kept = allDisks(options.vmdef).filter((disk) =>
      !isProvisioned(disk) || !renumber.includes(disk.path)
    );
    const vmdef = await withFreeNumbers(
      options.vmdef,
      kept.map(({ path }) => path),
      async (vmdef) => (await vms.checkCreate({ ...options, vmdef })).obstacles,
    );
    if (isSameData(vmdef, options.vmdef)) throw error;
    return await vms.create({ ...options, vmdef }, uuid, control);
  }
}

function refusesPath(error: unknown): boolean {
  return error instanceof VirtxError && error.issues.some(({ field }) => field.endsWith(".path"));
}
