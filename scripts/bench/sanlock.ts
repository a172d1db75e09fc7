// SPDX-License-Identifier: GPL-2.0-or-later
import { labHasFixedFireTimeout } from "../lab/sanlock.ts";
import type { Bench } from "./row.ts";
import { measureSanlock } from "./support/sanlock_times.ts";

/**
 * The times of this machine's sanlock with short and with its default timeouts.
 * It takes three minutes, nearly all of them waiting.
 */
const bench: Bench = async ({ skip }) => {
  if (Deno.uid() !== 0) {
    skip("sanlock", "a lab needs root");
    return [];
  }
  const isOld = await labHasFixedFireTimeout();
  const profiles = [{ ioTimeoutS: 2, fireTimeoutS: isOld ? 60 : 10 }, { ioTimeoutS: 10, fireTimeoutS: 60 }];
  return (await Promise.all(profiles.map((profile) => measureSanlock(profile)))).flat();
};
export default bench;
