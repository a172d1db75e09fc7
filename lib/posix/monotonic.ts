// SPDX-License-Identifier: GPL-2.0-or-later
import { once } from "../std/once.ts";
import { openLibc } from "./open_libc.ts";

const CLOCK_MONOTONIC = 1;

const libc = once(() => openLibc({ clock_gettime: { parameters: ["i32", "buffer"], result: "i32" } }));

/** Seconds since the boot. Unlike performance.now, they are the same in all processes, such as sanlock. */
export function monotonicS(): number {
  const timespec = new BigInt64Array(2);
  libc().symbols.clock_gettime(CLOCK_MONOTONIC, timespec);
  return Number(timespec[0]) + Number(timespec[1]) / 1e9;
}
