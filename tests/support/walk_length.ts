// SPDX-License-Identifier: GPL-2.0-or-later
import { QUICK_SHARE } from "../../scripts/test/rotation.ts";

/** The number of a walk's steps: the variable's value if it is set, or else fewer with `--quick`. */
export function walkLength(variable: string, full: number): number {
  const share = Deno.env.has("VIRTX_TEST_QUICK") ? QUICK_SHARE : 1;
  return Number(Deno.env.get(variable) ?? Math.ceil(full * share));
}
