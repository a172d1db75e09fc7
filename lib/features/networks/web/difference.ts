// SPDX-License-Identifier: GPL-2.0-or-later
import { flags } from "../../../page/parts/flags.ts";

/** The uses of --FLAG and --remove-FLAG that turn one list into another. */
export function difference(
  flag: string,
  before: readonly string[],
  now: readonly string[],
): readonly string[] {
  return flags({
    [flag]: [...new Set(now).difference(new Set(before))],
    [`remove-${flag}`]: [...new Set(before).difference(new Set(now))],
  });
}
