// SPDX-License-Identifier: GPL-2.0-or-later
import { openLibc } from "../posix/open_libc.ts";

/** From <malloc.h>. */
const M_ARENA_MAX = -8;

/** Runtime settings of the daemon that `deno compile` cannot bake in. Call it before threads are started. */
export function prepareRuntime(): void {
  // glibc gives each thread an arena, and each arena keeps its freed memory.
  using libc = openLibc({ mallopt: { parameters: ["i32", "i32"], result: "i32" } });
  libc.symbols.mallopt(M_ARENA_MAX, 1);

  // Deno warns that a request's signal also aborts after the response, which is harmless here. The warning
  // would break the JSON log, and a compiled program ignores the flag that turns it off.
  const { console: output } = globalThis, { warn } = output;
  output.warn = (...words: unknown[]): void => {
    if (!String(words[0]).includes("--unstable-no-legacy-abort")) warn(...words);
  };
}
