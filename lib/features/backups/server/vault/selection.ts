// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Which of a source's VMs a vault pulls. It goes by their backups, since it cannot see the VMs themselves.
 */
import { matchesDefinition } from "../../../../cluster/inventory/search.ts";
import type { Vmdef } from "../../../../model/vm.ts";
import type { Source } from "../../schema/vaults.ts";

type Selection = Pick<Source, "selector" | "exclude">;

export function isExcluded({ exclude = [] }: Selection, vm: string, name: string): boolean {
  return exclude.includes(vm) || exclude.includes(name);
}

export function hasSelector({ selector = {} }: Selection): boolean {
  return Object.values(selector).some((filter) => filter !== undefined);
}

/** @param vmdef that of the VM's latest backup */
export function isSelected(source: Selection, vm: string, vmdef: Vmdef): boolean {
  return !isExcluded(source, vm, vmdef.name) && matchesDefinition(vmdef, source.selector ?? {});
}
