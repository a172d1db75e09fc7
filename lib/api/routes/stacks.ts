// SPDX-License-Identifier: GPL-2.0-or-later
import { respondJson } from "../../http/respond.ts";
import type { StackMembers } from "../../model/api.gen.ts";
import { LABEL, LABEL_RULE } from "../../model/placement_rules.ts";
import type { ClusterObjects } from "../../registry/cluster_objects.ts";
import { CLUSTER_DEFAULTS as ONLY_OBJECT } from "../../registry/defaults.ts";
import { byName } from "../../std/by_name.ts";
import { text } from "../../wire/fields.ts";
import * as z from "../../wire/zod.ts";
import type { Endpoints } from "../pipeline/endpoints.ts";
import { addObjectChange } from "../pipeline/object_change.ts";

export type StackUseCases = ClusterObjects<StackMembers>;

const Stack = text("The stack, or empty for none").refine((name) => !name || LABEL.test(name), LABEL_RULE);
const ListSchema = z.object({ items: z.array(z.object({ name: text("KIND/NAME"), stack: Stack })) })
  .openapi("StackMembers");

/** Records what `virtx apply --prune` may delete. */
export function addStackOperations(endpoints: Endpoints, objects: StackUseCases): void {
  endpoints.add(
    {
      id: "StackMemberList",
      access: "viewer",
      method: "get",
      path: "/stack-members",
      tag: "Service",
      summary: "List the objects that belong to a stack of virtx apply",
      description: "VMs are not listed. They have the custom field virtx.stack.",
      answers: { 200: { description: "Sorted by name", schema: ListSchema } },
      failures: ["conflict", "storage", "unavailable", "timeout"],
    },
    async () => respondJson(200, await endpoints.onStorage("read the stacks", () => objects.of(ONLY_OBJECT))),
  );

  addObjectChange(endpoints, {
    objects,
    nameIn: () => ONLY_OBJECT,
    id: "StackMemberSet",
    method: "put",
    path: "/stack-members/{name}",
    tag: "Service",
    summary: "Set the stack of an object",
    body: {
      schema: z.strictObject({ stack: Stack }).openapi("StackMemberOptions"),
      example: { stack: "shop" },
    },
  }, (now, { name, body: { stack } }) => ({
    ...now,
    items: [...now.items.filter((item) => item.name !== name), ...stack ? [{ name, stack }] : []].sort(
      byName,
    ),
  }));
}
