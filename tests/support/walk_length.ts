// SPDX-License-Identifier: GPL-2.0-or-later
/** Whether walks, matrices and fuzzers take their long form, as `deno task test --long` asks. */
export const IS_LONG: boolean = Deno.env.has("VIRTX_TEST_LONG");

/** The number of a walk's steps. The variable overrides that of either form. */
export function walkLength(variable: string, long: number, short: number = Math.ceil(long / 10)): number {
  return Number(Deno.env.get(variable) ?? (IS_LONG ? long : short));
}
