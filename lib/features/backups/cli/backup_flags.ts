// SPDX-License-Identifier: GPL-2.0-or-later
import type { Keep } from "../../../model/storage/retention.ts";
import { retentionIn } from "../../../cli/changes/job_input.ts";
import type { Input } from "../../../cli/core/input.ts";
import { sizeOf } from "../../../cli/output/units.ts";

/** The flags that jobs and targets share. Omitted ones are undefined. */
export function sharedSettings(
  input: Input,
): { keep: Keep | undefined; timezone: string | undefined; bandwidth: number | undefined } {
  return {
    ...retentionIn(input),
    bandwidth: bandwidthIn(input),
  };
}

/** In MiB/s. */
export function bandwidthIn(input: Input): number | undefined {
  return sizeOf(input.string("bandwidth")?.replace(/\/s$/, ""), "--bandwidth");
}
