// SPDX-License-Identifier: GPL-2.0-or-later
import { flag, text, timestamp, Uuid } from "../../../wire/fields.ts";
import { TokenUpdateOptionsSchema } from "../../../wire/token_update.ts";
import { TokenCreateOptionsSchema } from "../../../wire/tokens.ts";
import * as z from "../../../wire/zod.ts";

const ScopeSchema = TokenCreateOptionsSchema.shape.scope.unwrap();

export const TeamSchema = z.object({
  id: text("A later team of the same name has another, and none of its images"),
  name: text("Its name"),
  scope: ScopeSchema,
  members: z.array(
    z.object({
      kind: z.enum(["user", "token", "group"]),
      name: text("The name of the account, the API token or the SSO group"),
      role: TokenCreateOptionsSchema.shape.role,
    }).openapi("TeamMember"),
  ),
  created: timestamp("When it was made"),
  by: text("Who made it"),
}).openapi("Team");

export const TeamListSchema = z.object({ items: z.array(TeamSchema) }).openapi("TeamList");

export const TeamOptionsSchema = z.strictObject({
  scope: TokenUpdateOptionsSchema.shape.scope,
  reset_scope: flag("Remove the whole scope first").optional(),
  adopt: flag("Accept the VMs and data that already have its tag").optional(),
}).openapi("TeamOptions");
export type TeamOptions = z.output<typeof TeamOptionsSchema>;

export const HandOverOptionsSchema = z.strictObject({
  vms: z.array(Uuid).max(10_000).openapi({ description: "The VMs that the team is to get" }),
}).openapi("HandOverOptions");

export const HandOverPlanSchema = z.object({
  warnings: z.array(text("What goes with the VMs, what cannot, or a limit that the team would exceed")),
}).openapi("HandOverPlan");
