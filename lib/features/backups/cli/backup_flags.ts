// SPDX-License-Identifier: GPL-2.0-or-later
import { parseUntil } from "../../../model/access/audit.ts";
import { VirtxError } from "../../../model/error.ts";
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

/** The last millisecond of the day, minute or second that --as-of names. */
export function asOfIn(input: Input): number | undefined {
  const text = input.string("as-of");
  if (text === undefined) return undefined;
  const time = parseUntil(text, "Z");
  if (time !== undefined) return time;
  throw new VirtxError("invalid", "--as-of must be a date or time, such as 2027-01-31 or 2027-01-31T14:30");
}

/** In MiB/s. */
export function bandwidthIn(input: Input): number | undefined {
  return sizeOf(input.string("bandwidth")?.replace(/\/s$/, ""), "--bandwidth");
}
