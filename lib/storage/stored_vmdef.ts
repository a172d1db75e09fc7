// SPDX-License-Identifier: GPL-2.0-or-later
import { type Loose, normaliseVmdef } from "../model/normalise.ts";
import { validateVmdef } from "../model/validate.ts";
import type { Vmdef } from "../model/vm.ts";

/** The name of the file with the UEFI variables in a backup or a template. */
export const STORED_VARIABLES = "variables.fd";

/**
 * The definition in a backup or a template, or undefined if it has no such form. It may break rules, like
 * that of any VM of another tool. They are checked when a VM is made from it.
 */
export function storedVmdef(value: unknown): Vmdef | undefined {
  try {
    const def = normaliseVmdef(value as Loose<Vmdef>);
    validateVmdef(def); // it throws if a field has another type
    return def.name === "" ? undefined : def;
  } catch {
    return undefined;
  }
}
