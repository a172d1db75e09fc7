// SPDX-License-Identifier: GPL-2.0-or-later
/** Walks, matrices and fuzzers have a short form, which the seed varies, and a long one. */
import { SEED } from "./drawn_seed.ts";
import { seededRandom } from "./virtual_time.ts";

/** Whether they take their long form, as `deno task test --long` asks. */
export const IS_LONG: boolean = Deno.env.has("VIRTX_TEST_LONG");

/** The number of a walk's steps. The variable overrides that of either form. */
export function walkLength(
  variable: string,
  lengths: { readonly short: number; readonly long: number },
): number {
  return Number(Deno.env.get(variable) ?? (IS_LONG ? lengths.long : lengths.short));
}

/** All cases in the long form. Otherwise as many as asked, which the seed draws, in their order. */
export function sampleOf<T>(cases: readonly T[], count: number, seed: number = SEED): readonly T[] {
  if (IS_LONG) return cases;
  const random = seededRandom(seed);
  let missing = count;
  return cases.filter((_, index) => {
    const isDrawn = random() * (cases.length - index) < missing;
    if (isDrawn) missing--;
    return isDrawn;
  });
}
