// SPDX-License-Identifier: GPL-2.0-or-later
import { maySee, privateScope, visibleHosts } from "../../../model/access/principal.ts";
import { isInScope, type VmScope } from "../../../model/access/vm_scope.ts";
import type { TrashedVm } from "../../../model/api.gen.ts";
import { msg } from "../../../model/message.ts";
import type { TrashUseCases } from "../../../vm/interfaces/use_cases.ts";
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import type { StoredData } from "../../../vm/ownership/stored_data.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { TrashUndoQuery } from "../../schema/queries.ts";
import {
  EmptiedTrashSchema,
  RestoredVmSchema,
  TrashEmptyQuery,
  TrashListQuery,
  TrashListSchema,
  TrashRestoreOptionsSchema,
  TrashUndoSchema,
} from "../../schema/trash.ts";

interface TrashServices {
  readonly endpoints: Endpoints;
  readonly inventory: Pick<Inventory, "vm">;
  readonly data?: StoredData | undefined;
}

/** Operations on deleted VMs whose storage can still be restored. */
export function addTrashOperations(
  { endpoints, inventory, data }: TrashServices,
  trash: TrashUseCases,
): void {
  /** The entries for a scoped user. They get the tags of their present teams, by which clients offer them. */
  async function asOwned(entries: readonly TrashedVm[], scope: VmScope): Promise<readonly TrashedVm[]> {
    const owners = await data?.owners.ofAll(entries.flatMap(({ vm }) => vm || []));
    return entries.flatMap((entry) => {
      const { vm, name, host, custom = [] } = entry;
      const owner = inventory.vm(vm) ?? owners?.get(vm);
      if (scope.private && !isInScope(owner ?? { name, host, custom }, scope)) return [];
      return owner && data ? { ...entry, custom: data.owners.tagsFor(custom, owner) } : entry;
    });
  }

  endpoints.add({
    id: "TrashList",
    access: "viewer",
    method: "get",
    path: "/trash",
    tag: "Trash",
    summary: "List deleted VMs and disks that can be restored",
    description: "Any host answers from the shared storage.",
    query: TrashListQuery,
    // Another host would not know what the user may see.
    at: ({ query: { host }, exchange: { principal } }) =>
      visibleHosts(principal) || privateScope(principal) ? undefined : host,
    isFiltered: true,
    answers: { 200: { description: "The trash", schema: TrashListSchema } },
    failures: ["not_found", "storage", "unavailable", "timeout"],
  }, async ({ exchange, query }) => {
    const all = await endpoints.onStorage(
      msg`list the trash`,
      () => trash.list(({ vm, name }) => vm === (query.vm ?? vm) && name === (query.vmname ?? name)),
    );
    const { principal } = exchange;
    const visible = all.filter(({ host }) => maySee(principal, host));
    const items = principal?.kind === "user" && principal.scope
      ? await endpoints.onStorage(msg`list the trash`, () => asOwned(visible, principal.scope ?? {}))
      : visible;
    return respondJson(200, { hours: trash.hours, items });
  });

  endpoints.add({
    id: "TrashRestore",
    access: "operator",
    method: "post",
    path: "/trash/{uuid}/restore",
    tag: "Trash",
    summary: "Restore a trash entry",
    description:
      "All files return to their paths. If one of the paths is in use, nothing changes. A deleted VM is" +
      " defined again, with its UEFI variables and TPM state, unless it exists elsewhere. No existing VM " +
      "is changed: see TrashUndo.",
    body: { schema: TrashRestoreOptionsSchema, optional: true, example: { host: "" } },
    answers: { 200: { description: "The entry is restored", schema: RestoredVmSchema } },
    at: ({ body }) => body.host,
    namedHost: ({ body }) => body.host,
    data: ({ uuid, body }) => ({ trash: uuid, name: body.name, removedNics: body.remove_nets }),
    failures: ["not_found", "conflict", "refused", "storage", "unavailable", "timeout"],
    dryRun: ({ uuid, body }) => trash.checkRestore(uuid, body),
  }, async ({ uuid, body }) => {
    return respondJson(
      200,
      await endpoints.onStorage(msg`restore ${uuid}`, () => trash.restore(uuid, body)),
    );
  });

  const hostOf = (id: string) => endpoints.onStorage(msg`read the trash`, () => trash.hostOf(id));
  endpoints.add({
    id: "TrashUndo",
    access: "operator",
    method: "post",
    path: "/trash/{uuid}/undo",
    tag: "Trash",
    summary: "Undo a restore in place",
    description:
      "The VM, which must be off, gets the disks, UEFI variables and TPM state of the entry, all or " +
      "none. Disks are paired by their IDs. What they replace becomes a new entry, which undoes this.",
    query: TrashUndoQuery,
    answers: {
      200: { description: "What was swapped, or with dry_run what would be", schema: TrashUndoSchema },
    },
    at: ({ uuid }) => hostOf(uuid),
    isFiltered: true, // the entry's VM must be in the token's scope, hosts included
    data: ({ uuid }) => ({ trash: uuid, isUndo: true }),
    failures: ["not_found", "conflict", "refused", "storage", "unavailable", "timeout"],
  }, async ({ uuid, query }) => {
    const mode = { isDryRun: query.dry_run === "true" };
    return respondJson(200, await endpoints.onStorage(msg`undo ${uuid}`, () => trash.undo(uuid, mode)));
  });

  endpoints.add({
    id: "TrashEmpty",
    access: "admin",
    method: "delete",
    path: "/trash/{uuid}",
    tag: "Trash",
    summary: "Delete a trash entry",
    query: TrashEmptyQuery,
    at: ({ query }) => query.host ?? "",
    answers: { 204: { description: "The entry is removed" } },
    failures: ["not_found", "conflict", "storage", "unavailable", "timeout"],
    dryRun: ({ uuid, query: { force } }) => trash.checkEmpty(uuid, { force: force === "true" }),
  }, async ({ uuid, query: { force }, exchange }) => {
    exchange.subject = await endpoints.onStorage(
      msg`empty ${uuid}`,
      () => trash.empty(uuid, { force: force === "true" }),
    );
    return respondEmpty(204);
  });

  endpoints.add({
    id: "TrashEmptyAll",
    access: "admin",
    method: "delete",
    path: "/trash",
    tag: "Trash",
    summary: "Empty the trash",
    description:
      "Keeps entries that a host is working on, entries that cannot be read, and files that nobody " +
      "wanted to delete.",
    answers: { 200: { description: "What was removed and what was kept", schema: EmptiedTrashSchema } },
    failures: ["storage", "unavailable", "timeout"],
    dryRun: () => trash.list(),
  }, async () => respondJson(200, await endpoints.onStorage(msg`empty the trash`, () => trash.emptyAll())));
}
