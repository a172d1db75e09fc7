// SPDX-License-Identifier: GPL-2.0-or-later
import { openLibc } from "../posix/open_libc.ts";

/** From <malloc.h>. */
const M_ARENA_MAX = -8;
/** From <sys/resource.h>. */
const RLIMIT_NOFILE = 7;
/** As in the service's unit. Some systems allow a billion, which programs that close them all cannot bear. */
const OPEN_FILES = 65_536n;

/** Runtime settings of the daemon that `deno compile` cannot bake in. Call it before threads are started. */
export function prepareRuntime(): void {
  using libc = openLibc({
    mallopt: { parameters: ["i32", "i32"], result: "i32" },
    getrlimit: { parameters: ["i32", "buffer"], result: "i32" },
    setrlimit: { parameters: ["i32", "buffer"], result: "i32" },
  });
  // glibc gives each thread an arena, and each arena keeps its freed memory.
  libc.symbols.mallopt(M_ARENA_MAX, 1);

  // The full Deno raises the soft limit by itself, but a compiled program would keep the usual 1,024.
  const limits = new BigUint64Array(2);
  libc.symbols.getrlimit(RLIMIT_NOFILE, limits);
  const [soft = 0n, hard = 0n] = limits;
  limits[0] = hard < OPEN_FILES ? hard : OPEN_FILES;
  if (soft < limits[0]) libc.symbols.setrlimit(RLIMIT_NOFILE, limits);

  // Deno warns that a request's signal also aborts after the response, which is harmless here. The warning
  // would break the JSON log, and a compiled program ignores the flag that turns it off.
  const { console: output } = globalThis, { warn } = output;
  output.warn = (...words: unknown[]): void => {
    if (!String(words[0]).includes("--unstable-no-legacy-abort")) warn(...words);
  };
}
