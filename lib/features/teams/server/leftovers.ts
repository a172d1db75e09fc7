// SPDX-License-Identifier: GPL-2.0-or-later
import type { RouteContext } from "../../../api/route_context.ts";
import { isInScope } from "../../../model/access/vm_scope.ts";
import { msg } from "../../../model/message.ts";
import type { CustomField } from "../../../model/vm.ts";

/** The names of the VMs that carry a tag, also of deleted ones that have left data. */
export type Leftovers = (tag: CustomField) => Promise<readonly string[]>;

/** @throws VirtxError of the storage */
export async function leftoversOf(
  { inventory, data, endpoints }: Pick<RouteContext, "inventory" | "data" | "endpoints">,
  custom: CustomField,
): Promise<readonly string[]> {
  const ofData = await endpoints.onStorage(
    msg`search for the team's data`,
    async () => await data?.allOwners(),
  );
  const carriers = [...inventory.vms(), ...ofData ?? []].filter((vm) => isInScope(vm, { custom }));
  return [...new Set(carriers.map(({ name }) => name))].sort();
}
