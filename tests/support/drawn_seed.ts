// SPDX-License-Identifier: GPL-2.0-or-later
import { print } from "../../scripts/progress.ts";

/** One for all draws of a process, so that one command repeats them. Only `--seed` changes it. */
export const SEED: number = Number(Deno.env.get("VIRTX_TEST_SEED") ?? 1);

/** Returns the seed, and prints it for `deno task test … --seed`. */
export function seedFor(what: string): number {
  print(`${what} with --seed ${SEED}\n`);
  return SEED;
}
