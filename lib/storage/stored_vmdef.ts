// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { CloudInstance } from "../model/definition/cloud_init.ts";
import { type Loose, normaliseVmdef } from "../model/definition/normalise.ts";
import { validateVmdef } from "../model/definition/validate.ts";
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

/** What a backup or a template has beside its disks. `variables` is the real path of its UEFI variables. */
export interface StoredVm {
  readonly def: Vmdef;
  readonly variables: string;
  readonly instance: CloudInstance | undefined;
}

/** @param value a stored definition */
export function storedVm(value: unknown, variables: string): StoredVm | undefined {
  const def = storedVmdef(value), id = z.string().regex(/^[ -~]{1,255}$/);
  const schema = z.object({ cloud_instance: z.object({ vm: id, id, derived: id, isClone: z.boolean() }) });
  return def && { def, variables, instance: schema.safeParse(value).data?.cloud_instance };
}
