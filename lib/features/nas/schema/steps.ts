// SPDX-License-Identifier: GPL-2.0-or-later
import { mountPointProblem } from "../../../model/storage/pool.ts";
import { text } from "../../../wire/fields.ts";
import { NfsSourceSchema } from "../../../wire/pool_checks.ts";
import * as z from "../../../wire/zod.ts";

export const MOUNT_STEP_PATH = "/cluster/nfs-mount";

export const MountStepSchema = z.object({
  path: z.string().refine((path) => mountPointProblem(path) === undefined, {
    error: ({ input }) => mountPointProblem(String(input)),
  }),
  source: NfsSourceSchema.optional().describe("The export to mount. Missing: unmount the pool"),
  check_only: z.boolean().describe("Whether to stop before the first change"),
}).openapi("NfsMountStep");
export type MountStep = z.output<typeof MountStepSchema>;

export const MountOutcomeSchema = z.object({
  before: z.enum(["none", "ours", "foreign"]).describe("Who had set up a mount there before the step"),
  obstacle: text("Why the step has failed, or would").optional(),
}).openapi("NfsMountOutcome");
export type MountOutcome = z.output<typeof MountOutcomeSchema>;
