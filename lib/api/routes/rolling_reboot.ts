// SPDX-License-Identifier: GPL-2.0-or-later
import { respondEmpty, respondJson } from "../../http/respond.ts";
import { safe } from "../../model/message.ts";
import { ANYONE, nameOf, withoutSession } from "../../model/access/principal.ts";
import { DRY_RUN } from "../../model/dry_run.ts";
import type { RollingReboots } from "../../scheduler/reboot/rolling_reboots.ts";
import { DrainSchema } from "../../wire/drains.ts";
import { int32, text, Uuid } from "../../wire/fields.ts";
import { RollingRebootOptionsSchema, RollingRebootSchema } from "../../wire/rolling_reboot.ts";
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import type { SchedulingUseCases } from "./placement.ts";

const PlanSchema = z.object({
  hosts: z.array(z.object({ host: Uuid, name: text("The name of the host"), vms: DrainSchema.shape.vms })),
}).openapi("RollingRebootPlan");

const ContinuationSchema = z.strictObject({
  id: Uuid,
  allowed: int32("How many of its hosts may begin", 1_000, 1),
}).openapi("RollingRebootContinuation");

/** Operations on the cluster's rolling reboot. Any host answers. */
export function addRollingRebootOperations(endpoints: Endpoints, { scheduler }: SchedulingUseCases): void {
  const common = {
    path: "/cluster/reboot",
    tag: "Hosts",
    failures: ["not_found", "conflict", "storage", "unavailable", "timeout"],
  } as const;
  const use = <T>(what: string, task: (reboots: RollingReboots) => Promise<T>): Promise<T> =>
    endpoints.onStorage(safe(what), async () => await task((await scheduler()).reboots));

  endpoints.add({
    ...common,
    id: "RollingRebootStart",
    access: "admin",
    method: "post",
    summary: "Reboot hosts one after the other, while their VMs keep running",
    description:
      "Each host is drained as for an upgrade, reboots, and gets its VMs back before the next one begins. " +
      "It is refused if a guest would stay on its host, and stops at the first host that fails. The host " +
      "that is asked carries it out in the background, also across its own reboot.",
    query: z.strictObject({
      dry_run: z.enum(["true", "false"]).optional().openapi({
        description: "Only report what would happen to each VM",
      }),
    }),
    body: { schema: RollingRebootOptionsSchema, optional: true, example: { shutdown: true } },
    answers: {
      200: { description: "With dry_run: the hosts in their order", schema: PlanSchema },
      202: { description: "It has begun", schema: RollingRebootSchema },
    },
  }, async ({ query, body, exchange: { principal = ANYONE } }) => {
    const by = nameOf(principal);
    const login = principal.kind === "user" ? withoutSession(principal).login : undefined;
    return query.dry_run === "true"
      ? respondJson(200, { hosts: await use("plan a rolling reboot", (reboots) => reboots.plan(body, by)) })
      : respondJson(202, await use("start a rolling reboot", (reboots) => reboots.begin(body, by, login)));
  });

  endpoints.add({
    ...common,
    id: "RollingRebootGet",
    access: "viewer",
    method: "get",
    summary: "Get the last rolling reboot",
    answers: { 200: { description: "Its state, and that of each host", schema: RollingRebootSchema } },
  }, async () => respondJson(200, await use("read the rolling reboot", (reboots) => reboots.last())));

  endpoints.add({
    ...common,
    id: "RollingRebootContinue",
    access: "admin",
    method: "post",
    path: "/cluster/reboot/continue",
    summary: "Let the next host of an attended rolling reboot begin",
    description: "Without this, it is cancelled a minute after the previous host has finished.",
    body: { schema: ContinuationSchema },
    answers: { 204: { description: "It is recorded, or the rolling reboot has ended" } },
    dryRun: async ({ body }) => await (await scheduler()).reboots.allow(body.id, body.allowed, DRY_RUN),
  }, async ({ body }) => {
    await use("continue the rolling reboot", (reboots) => reboots.allow(body.id, body.allowed));
    return respondEmpty(204);
  });

  endpoints.add({
    ...common,
    id: "RollingRebootCancel",
    access: "admin",
    method: "delete",
    summary: "Cancel the rolling reboot, or dismiss one that has failed",
    description: "A host whose turn has begun finishes by itself, unless it gets a HostResume.",
    answers: { 204: { description: "No further host is rebooted" } },
    dryRun: async () => await (await scheduler()).reboots.cancel(DRY_RUN),
  }, async () => {
    await use("cancel the rolling reboot", (reboots) => reboots.cancel());
    return respondEmpty(204);
  });
}
