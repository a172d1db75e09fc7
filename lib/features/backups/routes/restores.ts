// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory, VmEntry } from "../../../cluster/inventory/inventory.ts";
import { HEADERS } from "../../../http/headers.ts";
import { respondJson } from "../../../http/respond.ts";
import { withNics } from "../../../model/definition/without_nics.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { unknownVm } from "../../../model/error_texts.ts";
import { planInPlace } from "../model/restore/in_place.ts";
import type { Vmdef } from "../../../model/vm.ts";
import { chosenHost } from "../../../placement/host_choice.ts";
import { Restores, type RestoresOptions, validPlan } from "../server/restores.ts";
import { Uuid } from "../../../wire/fields.ts";
import type { Endpoints } from "../../../api/pipeline/endpoints.ts";
import { hostHeader } from "../../../api/pipeline/exchange.ts";
import type { Tracking } from "../../../api/pipeline/tracking.ts";
import { DefinitionQuerySchema, permissionsOf } from "../../../api/schema/queries.ts";
import {
  BackupRestoreOptionsSchema,
  RestoreQuerySchema,
  RestoreVerdictSchema,
  VmRestoreOptionsSchema,
} from "../schema/restores.ts";
import type { SchedulingUseCases } from "../../../api/routes/placement.ts";
import { respondChanged, respondCreated, TRASH_HEADERS } from "../../../api/routes/vms/vms.ts";

const CONFIRMATION =
  "The dry run lists what happens to each disk. With its plan in the request, the restore " +
  "does exactly that, or nothing (412).";

/** Restores of backups: in place, or as a new VM. */
export function addRestoreOperations(
  endpoints: Endpoints,
  o: RestoresOptions & {
    readonly tracking: Tracking;
    readonly inventory: Pick<Inventory, "vm">;
    readonly definitionOf: (vm: VmEntry) => Promise<Vmdef>;
    readonly scheduling?: Pick<SchedulingUseCases, "scheduler"> | undefined;
  },
): void {
  const { tracking, inventory, scheduling } = o;
  const restores = new Restores(o);
  const sourceOf = (...args: Parameters<Restores["source"]>) =>
    endpoints.onStorage(msg`read a backup`, () => restores.source(...args));
  const common = {
    access: "operator",
    method: "post",
    tag: "Backups",
    tracked: true,
    timeoutClass: "storage",
    failures: ["not_found", "stale", "cancelled", "conflict", "refused", "unavailable", "timeout", "storage"],
  } as const;

  /** Without a ranking, the host that has received the request takes the VM, and tells what is wrong. */
  const bestHost = async (vmdef: Vmdef): Promise<string> => {
    const verdicts = scheduling && await endpoints
      .onStorage(msg`rank the hosts`, async () => await (await scheduling.scheduler()).advisor.rank(vmdef))
      .catch((error) => error instanceof VirtxError ? [] : Promise.reject(error));
    return chosenHost(verdicts ?? [], vmdef.name)?.host ?? "";
  };

  endpoints.add({
    ...common,
    id: "VmRestore",
    path: "/vms/{uuid}/restore",
    summary: "Restore a VM in place",
    description:
      "Replaces the VM's disks by those of one of its backups; the old ones go to the trash. The VM " +
      "must be off, unless disks are only added or restart is set. " +
      "Disks are paired by their IDs. If a backup without IDs " +
      `allows several readings, pairs must decide (422). ${CONFIRMATION}`,
    query: RestoreQuerySchema,
    body: { schema: VmRestoreOptionsSchema, example: { backup: "20261226-153000" } },
    answers: {
      200: {
        description: "With dry_run: what it would do, and what would prevent it",
        schema: RestoreVerdictSchema,
      },
      204: { description: "It is restored", headers: { Warning: "What may surprise", ...TRASH_HEADERS } },
    },
    at: "vm",
    data: ({ body }) => ({ backup: body.backup }),
    async performs({ uuid, body }) {
      const vm = inventory.vm(uuid);
      if (vm === undefined) throw unknownVm(uuid, "restore");
      const { vmdef } = planInPlace(await o.definitionOf(vm), await sourceOf(uuid, body), body);
      return { update: { vmdef, deletestorage: true } };
    },
  }, async (input) => {
    const { uuid, body, query } = input;
    if (query.dry_run === "true") {
      return respondJson(
        200,
        await endpoints.onStorage(msg`make a dry run`, () => restores.checkInPlace(uuid, body)),
      );
    }
    return await tracking.answer(input, {
      run: (uuid, control) => restores.inPlace(uuid, body, control),
      needsStorage: true,
      answer: (outcome) => respondChanged(outcome, 204),
    });
  });

  endpoints.add({
    ...common,
    id: "BackupRestore",
    path: "/vms/{uuid}/backups/restore",
    summary: "Restore a backup of a VM as a new VM",
    description: "With name, the new VM is a copy with its own UUID and addresses, and without autostart. " +
      `Otherwise the deleted VM comes back with its own. ${CONFIRMATION}`,
    query: DefinitionQuerySchema,
    body: { schema: BackupRestoreOptionsSchema, example: { backup: "20261226-153000", name: "web1-copy" } },
    answers: {
      200: {
        description: "With dry_run: what it would do on which host, and what would prevent it",
        schema: RestoreVerdictSchema,
      },
      201: {
        description: "The UUID of the new VM",
        schema: Uuid,
        headers: { Location: "The path of the new VM", Warning: "What may surprise" },
      },
    },
    async at({ uuid, body, exchange }) {
      const { principal } = exchange;
      // The host that has passed it on has chosen already.
      const isSettled = hostHeader(exchange, HEADERS.loop) !== null ||
        principal?.kind === "user" && principal.scope?.hosts !== undefined;
      if (body.host !== undefined || isSettled) return body.host;
      const { vmdef } = validPlan(await sourceOf(uuid, body), body);
      const host = await bestHost(vmdef);
      // In isolation, any host will do if none has the VM's networks.
      return host || !body.isolated ? host : await bestHost(withNics(vmdef, []));
    },
    namedHost: ({ body }) => body.host ?? "",
    data: ({ body }) => ({ backup: body.backup }),
    async performs({ uuid, body }) {
      const { vmdef } = validPlan(await sourceOf(uuid, body), body);
      return { create: { vmdef, host: body.host ?? "", ...body.name === undefined && { uuid } } };
    },
    failures: [...common.failures, "duplicate"],
  }, async (input) => {
    const { uuid: vm, body, query } = input;
    const request = { ...body, ...permissionsOf(query) };
    if (query.dry_run === "true") {
      return respondJson(
        200,
        await endpoints.onStorage(msg`make a dry run`, () => restores.checkNewVm(vm, request)),
      );
    }
    return await tracking.answer(
      { ...input, uuid: body.name === undefined ? vm : "" },
      {
        run: (uuid, control) => restores.newVm(vm, request, uuid, control),
        needsStorage: true,
        answer: respondCreated,
      },
    );
  });
}
