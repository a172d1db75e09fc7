// SPDX-License-Identifier: GPL-2.0-or-later
import { SEVERITIES } from "../../../model/problem_codes.ts";
import { text } from "../../../wire/fields.ts";
import { ProblemMuteSchema } from "../../../wire/problem_list.ts";
import * as z from "../../../wire/zod.ts";
import { DAY_S } from "./targets.ts";

/** All mutes are one object with this name, since hosts poll every object that there has ever been. */
export const ALL_MUTES = "all";
const PROBLEMS_MAX = 10_000;

const MuteSchema = z.object({
  ...ProblemMuteSchema.shape,
  /** Each as it was when it was muted. */
  problems: z.array(z.object({
    id: z.string(),
    severity: z.enum(SEVERITIES),
    causes: z.array(z.object({ id: z.string(), severity: z.enum(SEVERITIES) })).optional(),
  })),
});
export type Mute = z.DataOf<typeof MuteSchema>;

export const StoredMutesSchema = z.object({ name: z.string(), items: z.array(MuteSchema) });
export type StoredMutes = z.DataOf<typeof StoredMutesSchema>;

export const UnmuteOptionsSchema = z.strictObject({
  problems: z.array(text("The ID of a listed problem").min(1).max(4_096)).min(1).max(PROBLEMS_MAX),
}).openapi("ProblemUnmuteOptions");

export const MuteOptionsSchema = z.strictObject({
  ...UnmuteOptionsSchema.shape,
  duration: z.int().min(1).max(366 * DAY_S, "must be at most 366 days").describe("Seconds"),
  note: z.string().max(500).refine((given) => !/\p{Cc}/u.test(given), "must not have control characters")
    .optional().describe("Why. It is shown with the problem"),
}).openapi("ProblemMuteOptions");
export type MuteOptions = z.DataOf<typeof MuteOptionsSchema>;
