// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { respondJson } from "../../../http/respond.ts";
import { isInScope } from "../../../model/access/vm_scope.ts";
import { stackOf } from "../../../model/stack.ts";
import type { StoredData } from "../../../vm/ownership/stored_data.ts";
import { int64, text, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";

const KeptDiskSchema = z.object({
  path: text("A VM attaches it by this path, without a size"),
  label: text("Its name in the deleted VM"),
  size: int64("Its virtual size in MiB, or 0 if that is not known"),
  vm: Uuid.openapi({ description: "The deleted VM" }),
  name: text("The name of that VM"),
  stack: text("The stack of that VM, or empty"),
  host: text("For a local pool, the UUID of its host. Otherwise empty"),
}).openapi("KeptDisk");

const KeptDiskListSchema = z.object({ items: z.array(KeptDiskSchema) }).openapi("KeptDiskList");

export function addKeptDiskOperation(
  endpoints: Endpoints,
  { data, inventory }: { readonly data: StoredData | undefined; readonly inventory: Pick<Inventory, "host"> },
): void {
  endpoints.add({
    id: "KeptDiskList",
    access: "viewer",
    method: "get",
    path: "/kept-disks",
    tag: "Storage",
    summary: "List the disks that have outlived their VMs",
    description: "A disk with keep is listed from the deletion of its VM until another VM attaches it. " +
      "Scoped tokens see only their own.",
    isFiltered: true,
    answers: { 200: { description: "The disks", schema: KeptDiskListSchema } },
    failures: ["storage", "unavailable"],
  }, async ({ exchange: { principal } }) => {
    const scope = principal?.kind === "user" ? principal.scope : undefined;
    const owners = data ? await endpoints.onStorage("list the kept disks", () => data.keptDisks()) : [];
    const items = owners
      .filter((owner) =>
        (!scope || isInScope(owner, scope)) && (!owner.kept?.isLocal || inventory.host(owner.host))
      )
      .map(({ path, kept, sizeMiB, vm, name, custom, host }) => ({
        path,
        label: kept?.label,
        size: sizeMiB,
        vm,
        name,
        stack: stackOf(name, custom) ?? "",
        host: kept?.isLocal ? host : "",
      }));
    return respondJson(200, { items });
  });
}
