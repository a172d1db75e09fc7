// SPDX-License-Identifier: GPL-2.0-or-later
import type { Exchange } from "../../../api/pipeline/exchange.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { ANYONE, nameOf, type User } from "../../../model/access/principal.ts";
import { isInScope } from "../../../model/access/vm_scope.ts";
import { DRY_RUN, type Mode } from "../../../model/dry_run.ts";
import { msg } from "../../../model/message.ts";
import { listed } from "../../../std/listed.ts";
import { timestamp } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import { type MuteOptions, MuteOptionsSchema, UnmuteOptionsSchema } from "../schema/mutes.ts";
import type { NotifyUseCases } from "../server/service.ts";

const MutedSchema = z.object({ until: timestamp("When the mute ends at the latest") }).openapi(
  "ProblemsMuted",
);
const EXAMPLE = ["pool_filling:pool:/vms"];

interface Request {
  readonly body: { readonly problems: readonly string[] };
}

export function addMuteOperations({ endpoints, inventory }: RouteContext, service: NotifyUseCases): void {
  const common = {
    access: "operator",
    method: "post",
    tag: "Service",
    isFiltered: true,
    target: ({ body }: Request) => listed(body.problems),
    // By the ID alone, so that the refusal does not reveal which problems exist.
    isOwn: ({ body }: Request, { scope = {} }: User) =>
      Promise.resolve(body.problems.every((id) => {
        const vm = inventory.vm(/^\w+:vm:(.*)$/.exec(id)?.[1] ?? "");
        return vm !== undefined && isInScope(vm, scope);
      })),
  } as const;
  const failures = ["conflict", "storage", "unavailable", "timeout"] as const;
  const mute = (body: MuteOptions, { principal }: Exchange, mode: Mode): Promise<number> => {
    const by = {
      name: nameOf(principal ?? ANYONE),
      isScoped: principal?.kind === "user" && !!principal.scope,
    };
    return endpoints.onStorage(msg`mute a problem`, () => service.mutes.mute(body, by, mode));
  };
  const unmute = ({ body }: Request, mode: Mode): Promise<void> =>
    endpoints.onStorage(msg`unmute a problem`, () => service.mutes.unmute(body.problems, mode));

  endpoints.add({
    ...common,
    id: "ProblemMute",
    path: "/problems/mute",
    summary: "Pause the notifications and reminders of problems",
    description:
      "They stay listed. A mute ends early if its problem gets more severe, or gets a new cause. " +
      "A scoped token can only mute problems of its own VMs that are not critical.",
    body: {
      schema: MuteOptionsSchema,
      example: { problems: EXAMPLE, duration: 86_400, note: "Disks are ordered" },
    },
    answers: { 200: { description: "They are muted", schema: MutedSchema } },
    failures: ["not_found", ...failures],
    dryRun: async ({ body, exchange }) => void await mute(body, exchange, DRY_RUN),
  }, async ({ body, exchange }) => respondJson(200, { until: await mute(body, exchange, {}) }));

  endpoints.add({
    ...common,
    id: "ProblemUnmute",
    path: "/problems/unmute",
    summary: "End the mutes of problems",
    body: { schema: UnmuteOptionsSchema, example: { problems: EXAMPLE } },
    answers: { 204: { description: "They are not muted" } },
    failures,
    dryRun: (input) => unmute(input, DRY_RUN),
  }, async (input) => {
    await unmute(input, {});
    return respondEmpty(204);
  });
}
