// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { Command } from "../../lib/cli/core/command.ts";
import { runClient } from "../../lib/cli/main.ts";
import { CATALOGUE } from "./cli_catalogue.ts";
import { CLI_FEATURES } from "../../lib/features/cli.ts";

/** Replaces a property until disposed. */
export function replaced<T extends object, K extends keyof T>(object: T, key: K, value: T[K]): Disposable {
  const before = object[key];
  object[key] = value;
  return { [Symbol.dispose]: () => void (object[key] = before) };
}

export function commandNamed(name: string): Command {
  return CATALOGUE.all.find(({ path }) => path.join(" ") === name) ?? assert.fail(`no command ${name}`);
}

/**
 * Runs the client in this process, for tests with hundreds of command lines. One at a time.
 * @param o.answer what the user types at each question. Without it there is no terminal
 */
export async function runInProcess(
  line: string,
  { env = {}, answer }: {
    readonly env?: Readonly<Record<string, string>>;
    readonly answer?: string | undefined;
  } = {},
): Promise<{ readonly code: number; readonly stdout: string; readonly stderr: string }> {
  using held = new DisposableStack();
  const output = { stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"] as const) {
    held.use(replaced(Deno[name], "writeSync", (bytes) => {
      output[name] += new TextDecoder().decode(bytes);
      return bytes.length;
    }));
  }
  for (const stream of [Deno.stdin, Deno.stdout, Deno.stderr]) {
    held.use(replaced(stream, "isTerminal", () => answer !== undefined));
  }
  held.use(
    replaced(
      Deno.stdin,
      "read",
      (buffer) => Promise.resolve(new TextEncoder().encodeInto(`${answer}\n`, buffer).written),
    ),
  );
  held.use(replaced(Deno.env, "get", (name) => env[name]));
  const secureCluster = () => assert.fail("needs a real host");
  return {
    code: await runClient({
      args: line.split(" "),
      program: "virtx",
      version: "test",
      features: CLI_FEATURES,
      secureCluster,
    }),
    ...output,
  };
}
