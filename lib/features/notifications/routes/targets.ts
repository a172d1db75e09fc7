// SPDX-License-Identifier: GPL-2.0-or-later
import { addObjectChange } from "../../../api/pipeline/object_change.ts";
import { respondJson } from "../../../http/respond.ts";
import { NOTIFY_TARGETS } from "../server/objects.ts";
import type { NotifyUseCases } from "../server/service.ts";
import type { Targets } from "../server/targets.ts";
import { text } from "../../../wire/fields.ts";
import {
  hasSecret,
  LEDGER_PATH,
  LedgerSchema,
  NotifyOptionsSchema,
  NotifyTargetSchema,
  NotifyUpdateSchema,
} from "../schema/targets.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../../api/pipeline/endpoints.ts";

const ListSchema = z.object({
  items: z.array(NotifyTargetSchema),
  senders: z.array(z.string()).describe("The host that sends now, and its standbys"),
}).openapi("NotifyTargetList");
const AddedSchema = z.object({ key: text("A webhook's signing key. It is shown only once").optional() })
  .openapi("NotifyTargetAdded");
const TestedSchema = z.object({ sender: text("The host that sent it") }).openapi("NotifyTargetTested");

/** @param signer the host that changes secrets */
export function addNotifyOperations(
  endpoints: Endpoints,
  { targets, senders, ledger }: NotifyUseCases,
  signer: () => string | undefined,
): void {
  const common = { access: "admin", tag: "Service" } as const, path = "/notify/targets";
  const failures = ["conflict", "storage", "unavailable", "timeout"] as const;
  const change = <T>(work: (targets: Targets) => Promise<T>) =>
    endpoints.onStorage("change the notification targets", () => targets().then(work));

  endpoints.add(
    {
      ...common,
      id: "NotifyList",
      method: "get",
      path,
      summary: "List the notification targets",
      answers: { 200: { description: "Without passwords and keys", schema: ListSchema } },
    },
    async () =>
      respondJson(200, { items: await (await targets()).list(), senders: senders().map(({ name }) => name) }),
  );

  addObjectChange(
    endpoints,
    {
      ...common,
      id: "NotifyAdd",
      method: "post",
      path,
      summary: "Add a mail or webhook target for notifications",
      body: {
        schema: NotifyOptionsSchema,
        example: { name: "ops", url: "smtp://localhost", to: ["ops@example.org"] },
      },
      answers: { 201: { description: "It is added", schema: AddedSchema } },
      at: ({ body }) => hasSecret(body) ? signer() : undefined,
      target: ({ body }) => body.name,
      failures: ["duplicate", "unimplemented", ...failures],
      kind: NOTIFY_TARGETS,
    },
    async ({ body }, mode, user) =>
      respondJson(201, { key: await change((all) => all.add(body, user, mode)) }),
  );

  addObjectChange(endpoints, {
    ...common,
    id: "NotifyUpdate",
    method: "put",
    path: `${path}/{name}`,
    summary: "Change a notification target",
    description:
      "Omitted fields keep their values. A new mail server or login needs the password again, and empties the queue.",
    body: { schema: NotifyUpdateSchema, example: { severity: "critical" } },
    answers: { 204: { description: "It is changed" } },
    at: ({ body }) => body.password || body.user === "" ? signer() : undefined,
    failures: ["not_found", ...failures],
    kind: NOTIFY_TARGETS,
  }, ({ name, body }, mode, user) => change((all) => all.update(name, body, user, mode)));

  addObjectChange(endpoints, {
    ...common,
    id: "NotifyDelete",
    method: "delete",
    path: `${path}/{name}`,
    summary: "Delete a notification target and its queue",
    answers: { 204: { description: "It is deleted" } },
    at: async ({ name }) =>
      (await (await targets()).list()).some((it) => it.name === name && hasSecret(it)) ? signer() : undefined,
    failures: ["not_found", ...failures],
    kind: NOTIFY_TARGETS,
  }, ({ name }, mode) => change((all) => all.delete(name, mode)));

  endpoints.add(
    {
      ...common,
      id: "NotifyTest",
      method: "post",
      path: `${path}/{name}/test`,
      summary: "Send a test notification",
      query: z.object({
        summary: z.enum(["true", "false"]).optional().describe(
          "Send the weekly summary instead; only for mail",
        ),
      }),
      answers: { 200: { description: "The receiver accepted it", schema: TestedSchema } },
      // The summary may take longer than one host waits for another.
      at: ({ query }) => query.summary === "true" ? undefined : senders()[0]?.uuid,
      failures: ["not_found", "conflict"],
      dryRun: async ({ name, query }) => await (await targets()).testable(name, query.summary === "true"),
    },
    async ({ name, query }) =>
      respondJson(200, { sender: await (await targets()).test(name, { summary: query.summary === "true" }) }),
  );

  endpoints.add({
    id: "NotifyLedger",
    access: "peer",
    method: "get",
    path: `${LEDGER_PATH}/{uuid}`,
    tag: "Between hosts",
    summary: "Report which notifications have reached a target",
    answers: { 200: { description: "The latest of each problem", schema: LedgerSchema } },
  }, async ({ uuid }) => respondJson(200, await ledger(uuid)));
}
