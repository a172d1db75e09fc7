// SPDX-License-Identifier: GPL-2.0-or-later
import { withFreeNumbers } from "../../model/definition/free_paths.ts";
import { type FieldIssue, VirtxError } from "../../model/error.ts";
import { allDisks, type DefinitionVerdict, isProvisioned, type Vmdef } from "../../model/vm.ts";
import { isSameData } from "../../std/json.ts";
import type { VmUseCases } from "../interfaces/use_cases.ts";

type Request = Parameters<VmUseCases["create"]>[0];

/**
 * Creates a VM, with others for those paths in `renumber` that are taken or in a pool with the VM's name. It
 * looks for free ones only after a refusal,
 * because that repeats all checks and a generated path is rarely taken.
 */
export async function createRenumbering(
  vms: Pick<VmUseCases, "create" | "checkCreate">,
  ...[{ renumber = [], ...options }, uuid, control]: Parameters<VmUseCases["create"]>
): Promise<string> {
  try {
    return await vms.create({ ...options, renumber }, uuid, control);
  } catch (error) {
    if (renumber.length === 0 || !refusesPath(error)) throw error;
    const vmdef = await renumbered(vms, options, renumber);
    if (isSameData(vmdef, options.vmdef)) throw error;
    return await vms.create({ ...options, vmdef }, uuid, control);
  }
}

/** The dry run of {@link createRenumbering}. */
export async function checkRenumbering(
  vms: Pick<VmUseCases, "checkCreate">,
  { renumber = [], ...options }: Request,
): Promise<DefinitionVerdict> {
  const verdict = await vms.checkCreate({ ...options, renumber });
  if (renumber.length === 0 || !verdict.obstacles.some(isAboutPath)) return verdict;
  return await vms.checkCreate({ ...options, vmdef: await renumbered(vms, options, renumber) });
}

async function renumbered(
  vms: Pick<VmUseCases, "checkCreate">,
  request: Request,
  renumber: readonly string[],
): Promise<Vmdef> {
  // A token's scope was checked for the paths in the request. Only a new disk cannot be somebody's data.
  const kept = allDisks(request.vmdef).filter((disk) =>
    !isProvisioned(disk) || !renumber.includes(disk.path)
  );
  return await withFreeNumbers(
    request.vmdef,
    kept.map(({ path }) => path),
    (vmdef) => vms.checkCreate({ ...request, vmdef }),
  );
}

function isAboutPath({ field }: FieldIssue): boolean {
  return field.endsWith(".path");
}

function refusesPath(error: unknown): boolean {
  return error instanceof VirtxError && error.issues.some(isAboutPath);
}
