// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory, VmEntry } from "../../../cluster/inventory/inventory.ts";
import { msg } from "../../../model/message.ts";
import { respondJson } from "../../../http/respond.ts";
import { isInScope, type VmScope } from "../../../model/access/vm_scope.ts";
import type { KeptDisk } from "../../../model/api.gen.ts";
import { pairKeptDisks } from "../../../model/definition/kept_pairing.ts";
import { unknownVm } from "../../../model/error_texts.ts";
import { stackOf } from "../../../model/stack.ts";
import type { CustomField as Tag, Vmdef } from "../../../model/vm.ts";
import { disksLeftBy } from "../../../model/definition/kept_disks.ts";
import { isDiskInScope } from "../../../vm/ownership/last_owners.ts";
import type { StoredData } from "../../../vm/ownership/stored_data.ts";
import { int64, text, timestamp, Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { CustomField } from "../../schema/vms.ts";

const KeptDiskSchema = z.object({
  path: text("A VM attaches it by this path, without a size"),
  id: text("Its ID in the VM that has left it. Missing if 0.5.0 has kept it").optional(),
  label: text("Its name in that VM"),
  size: int64("Its virtual size in MiB, or 0 if that is not known"),
  vm: Uuid.openapi({ description: "The VM that has left it" }),
  name: text("The name of that VM"),
  stack: text("The stack of that VM, or empty"),
  teams: z.array(text("A tag")).optional().openapi({
    description: "The tags of that VM that say who owns the disk, such as team=blue",
  }),
  since: timestamp("When it left that VM, or else its last write. 0 if neither is known").optional(),
  host: text("For a local pool, the UUID of its host. Otherwise empty"),
}).openapi("KeptDisk");

const KeptDiskListSchema = z.object({ items: z.array(KeptDiskSchema) }).openapi("KeptDiskList");

const KeptDiskRequestSchema = z.strictObject({
  name: text("The name of the new VM"),
  custom: z.array(CustomField).openapi({ description: "Its custom fields, which have its team and stack" }),
  labels: z.array(text("The name of a disk")).openapi({ description: "Its new disks with keep" }),
  replaces: Uuid.optional().openapi({
    description: "A VM that will be deleted first. Its disks with keep count as kept",
  }),
}).openapi("KeptDiskRequest");

const KeptDiskPairingSchema = z.object({
  items: z.array(KeptDiskSchema).openapi({ description: "At most one disk for each of the labels" }),
  notes: z.array(text("A sentence that names one")).openapi({
    description: "The other disks that could be meant",
  }),
}).openapi("KeptDiskPairing");

interface KeptDiskOptions {
  readonly data: StoredData | undefined;
  readonly inventory: Pick<Inventory, "host" | "vm">;
  readonly definitionOf: (vm: VmEntry) => Promise<Vmdef>;
}

/** Operations on the disks that have outlived their VMs, or were detached with `keep`. */
export function addKeptDiskOperations(
  endpoints: Endpoints,
  { data, inventory, definitionOf }: KeptDiskOptions,
): void {
  const teamsOf = (custom: readonly Tag[]): readonly string[] => data?.teamsOf(custom) ?? [];

  async function keptDisks(scope: VmScope | undefined): Promise<readonly KeptDisk[]> {
    if (data === undefined) return [];
    const isVisible = (disk: KeptDisk): boolean =>
      disk.host === "" || inventory.host(disk.host) !== undefined;
    const disks = await endpoints.onStorage(
      msg`list the kept disks`,
      () => data.keptDisks((owner) => !scope || isDiskInScope(owner, scope)),
    );
    return disks.filter(isVisible);
  }

  async function leftByPredecessor(uuid: string, scope: VmScope | undefined): Promise<readonly KeptDisk[]> {
    const vm = inventory.vm(uuid);
    if (vm === undefined || scope && !isInScope(vm, scope)) throw unknownVm(uuid, "replace");
    return disksLeftBy(vm, await definitionOf(vm)).map((disk) => ({ ...disk, teams: teamsOf(vm.custom) }));
  }

  endpoints.add({
    id: "KeptDiskList",
    access: "viewer",
    method: "get",
    path: "/kept-disks",
    tag: "Storage",
    summary: "List the disks that have outlived their VMs",
    description: "A disk with keep is listed from when it leaves its VM until a VM attaches it. " +
      "Scoped tokens see only their own.",
    isFiltered: true,
    answers: { 200: { description: "The disks", schema: KeptDiskListSchema } },
    failures: ["storage", "unavailable"],
  }, async ({ exchange: { principal } }) => {
    const scope = principal?.kind === "user" ? principal.scope : undefined;
    return respondJson(200, { items: await keptDisks(scope) });
  });

  endpoints.add({
    id: "KeptDiskPair",
    access: "viewer",
    method: "post",
    path: "/kept-disks/pairing",
    tag: "Storage",
    summary: "Find the kept disks for a new VM",
    description: "Changes nothing. Give VmCreate each disk's path, without a size. A disk passes to a VM " +
      "with the name, stack and team of the one that has left it; of several, the one that was left last.",
    body: {
      schema: KeptDiskRequestSchema,
      example: { name: "db1", custom: [{ name: "team", value: "blue" }], labels: ["data"] },
    },
    readsOnly: true,
    isFiltered: true,
    answers: { 200: { description: "The disks that it gets", schema: KeptDiskPairingSchema } },
    failures: ["not_found", "conflict", "storage", "unavailable", "timeout"],
  }, async ({ exchange: { principal }, body }) => {
    const { name, labels, replaces } = body;
    const custom = body.custom.map((field) => ({ name: field.name, value: field.value ?? "" }));
    const scope = principal?.kind === "user" ? principal.scope : undefined;
    const kept = [...await keptDisks(scope), ...replaces ? await leftByPredecessor(replaces, scope) : []];
    // The create adds the tag of a scope.
    const teams = [...new Set(teamsOf([...custom, ...scope?.custom ? [scope.custom] : []]))];
    return respondJson(200, pairKeptDisks({ name, stack: stackOf(name, custom) ?? "", teams, labels }, kept));
  });
}
