// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";

const SOURCE = fileURLToPath(new URL("../../main.ts", import.meta.url));

/**
 * The command that runs virtxd, or the client if the environment has VIRTX_ARGV0. It runs the source or, if
 * `deno task test` has just built that, the bundle, which starts in half the time.
 */
export const VIRTXD: readonly string[] = [
  ...[Deno.execPath(), "run", "--allow-all", "--no-check", "--quiet"],
  Deno.env.get("VIRTX_TEST_PROGRAM") ?? SOURCE,
];

// Tests give the program a home of its own. It should still find the packages and code that Deno has cached.
if (!Deno.env.has("DENO_DIR")) {
  Deno.env.set("DENO_DIR", `${Deno.env.get("XDG_CACHE_HOME") ?? `${Deno.env.get("HOME")}/.cache`}/deno`);
}
