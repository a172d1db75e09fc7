// SPDX-License-Identifier: GPL-2.0-or-later
import { whileAwaited } from "../../../api/pipeline/while_awaited.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { addWarning } from "../../../http/warning.ts";
import { ANYONE, nameOf } from "../../../model/access/principal.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import * as z from "../../../wire/zod.ts";
import {
  LoginSchema,
  PlanSchema,
  RecordSchema,
  ServerUrl,
  SurveyOptionsSchema,
  SurveySchema,
  VerdictSchema,
} from "../schema/plans.ts";
import type { ImportPlans } from "../server/import_plans.ts";

const COMMON = {
  access: "admin",
  tag: "VMs",
  failures: ["not_found", "conflict", "storage", "unavailable", "unreachable", "timeout"],
} as const;
const EXAMPLE_SOURCE = "/vms/ds/esxi";

export function addPlanOperations(
  { endpoints, tracking }: RouteContext,
  load: () => Promise<ImportPlans>,
): void {
  const onStorage = <T>(what: string, work: (plans: ImportPlans) => Promise<T>): Promise<T> =>
    endpoints.onStorage(what, () => load().then(work));

  endpoints.add(
    {
      ...COMMON,
      id: "ImportSurvey",
      method: "post",
      path: "/import-surveys",
      summary: "List the VMs of vSphere, Proxmox or a directory, with their obstacles",
      body: { schema: SurveyOptionsSchema, example: { source: EXAMPLE_SOURCE } },
      readsOnly: true,
      answers: { 200: { description: "By name", schema: SurveySchema } },
    },
    async ({ body, exchange }) =>
      respondJson(
        200,
        await onStorage(
          "list the VMs",
          (plans) => whileAwaited(exchange, (signal) => plans.survey(body, signal)),
        ),
      ),
  );

  endpoints.add({
    ...COMMON,
    id: "ImportRun",
    method: "post",
    path: "/imports",
    summary: "Run an import plan",
    description:
      "Checks all VMs, and then moves one at a time. It ends at the first failure, and gives that " +
      "original back. VMs that are imported already are left out. The `vm` of the operation means nothing.",
    body: { schema: PlanSchema, example: { source: EXAMPLE_SOURCE, vms: [{ id: "db/db.vmx", name: "db" }] } },
    answers: {
      200: { description: "With dry_run: what it would do", schema: VerdictSchema },
      204: { description: "All are imported. Live copies may still run" },
    },
    tracked: true,
    target: ({ body }) => body.source,
    failures: [...COMMON.failures, "cancelled", "refused", "duplicate"],
    dryRun: async ({ body, exchange }) =>
      respondJson(200, {
        items: await onStorage("check the plan", (plans) =>
          whileAwaited(exchange, (signal) =>
            plans.check(
              body,
              { principal: exchange.principal, client: exchange.connection.client() },
              signal,
            ))),
      }),
  }, (input) =>
    tracking.answer(input, {
      targets: { objects: input.body.vms.map(({ id, name }) => ({ kind: "vm", name: name ?? id })) },
      run: async (_vm, control) => await (await load()).run(input.body, input, control),
      needsStorage: true,
      answer: () => respondEmpty(204),
    }));

  endpoints.add({
    ...COMMON,
    id: "ImportList",
    method: "get",
    path: "/imports",
    summary: "List the VMs that plans have imported, or tried to",
    answers: {
      200: {
        description: "The latest last",
        schema: z.object({ items: z.array(RecordSchema) }).openapi("ImportRecordList"),
      },
    },
  }, async () => respondJson(200, { items: await onStorage("list the imports", (plans) => plans.list()) }));

  endpoints.add({
    ...COMMON,
    id: "ImportUndo",
    method: "post",
    path: "/imports/{uuid}/undo",
    summary: "Give an original its NICs and its power state back",
    description: "If the import is complete, its VM must have been deleted.",
    answers: { 204: { description: "It is as before the import" } },
    at: ({ uuid }) => onStorage("undo the import", (plans) => plans.ownerOf(uuid)),
    timeoutClass: "storage",
    dryRun: ({ uuid }) => onStorage("undo the import", (plans) => plans.checkUndo(uuid)),
  }, async ({ uuid }) => {
    await onStorage("undo the import", (plans) => plans.undo(uuid));
    return respondEmpty(204);
  });
}

export function addLoginOperations(
  { endpoints, signer, catchUp }: RouteContext,
  load: () => Promise<ImportPlans>,
): void {
  const path = "/import-logins";
  const changing = { ...COMMON, path, at: signer, catchUp, answers: { 204: { description: "Done" } } };
  const onStorage = <T>(work: (logins: ImportPlans["logins"]) => Promise<T>): Promise<T> =>
    endpoints.onStorage("use the logins for imports", async () => await work((await load()).logins));

  endpoints.add({
    ...COMMON,
    id: "ImportLoginList",
    method: "get",
    path,
    summary: "List the vSphere servers and Proxmox nodes for which a login is stored",
    answers: {
      200: {
        description: "Their URLs",
        schema: z.object({ items: z.array(z.string()) }).openapi("ImportLoginUrls"),
      },
    },
  }, async () => respondJson(200, { items: await onStorage((logins) => logins.urls()) }));

  endpoints.add(
    {
      ...changing,
      id: "ImportLoginSet",
      method: "post",
      summary: "Try a login to a vCenter, ESXi or Proxmox node, and store it as a secret",
      body: {
        schema: LoginSchema,
        example: { url: "https://localhost:8989", user: "mover", password: "secret" },
      },
      target: ({ body }) => body.url,
      dryRun: ({ body }) => onStorage((logins) => logins.set(body, "", DRY_RUN)),
    },
    async ({ body, exchange }) =>
      addWarning(
        respondEmpty(204),
        await onStorage((logins) => logins.set(body, nameOf(exchange.principal ?? ANYONE))),
      ),
  );

  endpoints.add({
    ...changing,
    id: "ImportLoginDelete",
    method: "delete",
    summary: "Delete the login to a vCenter, ESXi or Proxmox node",
    query: z.strictObject({ url: ServerUrl }),
    target: ({ query }) => query.url,
    dryRun: ({ query }) => onStorage((logins) => logins.delete(query.url, DRY_RUN)),
  }, async ({ query }) => {
    await onStorage((logins) => logins.delete(query.url));
    return respondEmpty(204);
  });
}
