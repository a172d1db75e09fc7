// SPDX-License-Identifier: GPL-2.0-or-later
import { type Keep, KEEP_PERIODS } from "../../../model/storage/retention.ts";
import type { Input } from "../../../cli/core/input.ts";
import { countOf, sizeOf } from "../../../cli/output/units.ts";

/** The flags that jobs and targets share. Omitted ones are undefined. */
export function sharedSettings(
  input: Input,
): { keep: Keep | undefined; timezone: string | undefined; bandwidth: number | undefined } {
  const counts = KEEP_PERIODS.filter((period) => input.flag(`keep-${period}`))
    .map((period) => [period, countOf(input.string(`keep-${period}`), `--keep-${period}`)]);
  return {
    keep: counts.length > 0 ? Object.fromEntries(counts) : undefined,
    timezone: input.string("timezone"),
    bandwidth: sizeOf(input.string("bandwidth")?.replace(/\/s$/, ""), "--bandwidth"),
  };
}

export function keepText({ keep }: { readonly keep: Keep }): string {
  return KEEP_PERIODS.flatMap((period) => keep[period] ? `${keep[period]} ${period}` : []).join(", ") ||
    "all";
}
