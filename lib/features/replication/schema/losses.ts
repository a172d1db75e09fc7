// SPDX-License-Identifier: GPL-2.0-or-later
import { ASSOCIATIONS_MAX, AssociationsSchema } from "../../../wire/associations.ts";
import * as z from "../../../wire/zod.ts";

/** A replication's record has to hold a report and the losses. */
const LOSSES_MAX = 16;
const LOSS_LENGTH_MAX = 600;
const REPORT_BYTES_MAX = 28 << 10;

/** What a VM loses by a switchover or a promotion, one clause each. */
export const LossesSchema = z.array(z.string()).readonly();

/** What a VM has at its source, and what only the source knows that it would lose. */
export const SourceReportSchema = z.object({
  associations: AssociationsSchema.refine((all) => all.length <= ASSOCIATIONS_MAX, "has too many entries")
    .optional(),
  losses: LossesSchema,
}).refine(
  (report) => new TextEncoder().encode(JSON.stringify(report)).length <= REPORT_BYTES_MAX,
  "is too large",
);
export type SourceReport = z.DataOf<typeof SourceReportSchema>;

/** Makes them safe to store and to print: they may come from a remote. */
export function boundedLosses(losses: readonly string[]): readonly string[] {
  const shown = losses.slice(0, LOSSES_MAX).map((loss) =>
    loss.slice(0, LOSS_LENGTH_MAX).replace(/\p{C}/gu, "?")
  );
  return losses.length > LOSSES_MAX ? shown.with(-1, `${losses.length - LOSSES_MAX + 1} more losses`) : shown;
}
