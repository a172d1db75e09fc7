// SPDX-License-Identifier: GPL-2.0-or-later
import { runInForeground } from "../../posix/foreground.ts";
import { homeOf } from "../config/paths.ts";
import type { Context } from "../core/command.ts";

/** Variables of our launcher and runtime, which other programs must not inherit. */
const INTERNAL_VARIABLES = [
  "HOME",
  "VIRTX_ARGV0",
  "VIRTX_HOME",
  "VIRTX_STARTER_NODE",
  "VIRTX_STDOUT",
  "DENO_DIR",
  "DENO_NO_UPDATE_CHECK",
  "MALLOC_ARENA_MAX",
];

/**
 * Gives the terminal to another program until it ends, and returns its exit code. Ctrl-C is meant for it.
 * @throws VirtxError if it cannot be started
 */
export async function handOver({ env, interrupts }: Context, argv: readonly string[]): Promise<number> {
  const inherited = Object.entries(Deno.env.toObject()).filter(([name]) =>
    !INTERNAL_VARIABLES.includes(name)
  );
  const home = homeOf(env);
  using _ = interrupts.divert((signal) => signal === "SIGTERM" && interrupts.abort());
  return await runInForeground({
    argv,
    env: { ...Object.fromEntries(inherited), ...(home !== undefined && { HOME: home }) },
  });
}
