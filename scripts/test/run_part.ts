// SPDX-License-Identifier: GPL-2.0-or-later
import { pathToFileURL } from "node:url";
import { inBackground } from "../../lib/std/background.ts";
import { settlesWithin } from "../../lib/std/timeout.ts";
import { ROOT } from "../paths.ts";
import { asRoot, passOn } from "../root.ts";
import { Cgroup } from "./cgroup.ts";
import type { Usage } from "./durations.ts";
import { needsNoNetwork, type Part } from "./parts.ts";
import { stackPrefix } from "./stack_tests.ts";
import { heard } from "./transcript.ts";

export interface RunOptions {
  /** Copies the output to this terminal as it comes. */
  readonly isPrinted: boolean;
  /** Sends the part SIGTERM, at which labs and stacks end all that they have started. */
  readonly signal?: AbortSignal | undefined;
  /** After this time the part counts as hung, and is ended. */
  readonly limitSeconds?: number | undefined;
}

/** The time that a hung part gets for ending its labs, before it is killed. */
const GRACE_MS = 20_000;

/** How the process of a part ended. */
export interface PartRun {
  readonly success: boolean;
  readonly output: string;
  /** Empty for a step, and if the process ended before its tests did. */
  readonly junit: string;
  readonly usage: Usage;
}

/**
 * Runs a command with a network of its own, of a loopback device alone: with its usual addresses, whatever
 * the machine's are, and with ports that nobody else has. A lab that the command starts is connected to it.
 */
const WITH_OWN_LOOPBACK = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];

/** Runs a step as the calling user, or tests as root. Types are checked by a step. */
export async function runPart(part: Part, options: RunOptions): Promise<PartRun> {
  if (part.command) return { ...await runCommand([Deno.execPath(), ...part.command], options), junit: "" };
  // In a directory of ours: Linux lets not even root write to another user's file in /tmp
  // (fs.protected_regular).
  const scratch = await Deno.makeTempDir({ prefix: "virtxd-tests-" });
  const report = `${scratch}/junit.xml`;
  try {
    const argv = await asRoot([
      ...part.stack === undefined ? [] : stackPrefix(part.stack, scratch),
      ...part.files.every(needsNoNetwork) ? WITH_OWN_LOOPBACK : [],
      ...part.needs.length > 0 ? ["env", `VIRTX_TEST_PROGRAM=${ROOT}/dist/bundle/main.js`] : [],
      ...[Deno.execPath(), "test", "--allow-all", "--no-check", `--config=${ROOT}/deno.json`],
      `--preload=${ROOT}/tests/support/preload.ts`,
      `--junit-path=${report}`,
      ...part.files.length === 1 ? part.files : [await joined(part.files, scratch)],
    ]);
    return { ...await runCommand(argv, options), junit: await Deno.readTextFile(report).catch(() => "") };
  } finally {
    await Deno.remove(scratch, { recursive: true });
  }
}

/** Writes one module that imports all the files, so that what they import is loaded only once. */
async function joined(files: readonly string[], directory: string): Promise<string> {
  const module = `${directory}/all_test.ts`;
  const imports = files.map((file) => `import "${pathToFileURL(`${ROOT}/${file}`)}";\n`);
  await Deno.writeTextFile(module, imports.join(""));
  return module;
}

async function runCommand(argv: readonly string[], options: RunOptions): Promise<Omit<PartRun, "junit">> {
  // The shell waits for the end of its input, so that it is in the cgroup before it has children.
  const child = new Deno.Command("sh", {
    args: ["-c", 'read -r _; exec "$@" </dev/null', "sh", ...argv],
    cwd: ROOT,
    stdin: "piped",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  await using cgroup = await Cgroup.around(child.pid);
  await child.stdin.close();
  const began = performance.now();
  const terminate = (): void => inBackground(passOn("TERM", child.pid));
  if (options.signal?.aborted) terminate();
  options.signal?.addEventListener("abort", terminate);
  const ended = Promise.all([
    heard(child.stdout, options.isPrinted ? Deno.stdout : undefined),
    heard(child.stderr, options.isPrinted ? Deno.stderr : undefined),
    child.status.finally(() => options.signal?.removeEventListener("abort", terminate)),
  ]);
  const hang = await endIfHung(child.pid, cgroup, ended, options.limitSeconds);
  const [out, err, { success }] = await ended;
  const wall = (performance.now() - began) / 1000;
  const usage = await cgroup?.usage(wall) ?? { wall };
  return { success: success && hang === undefined, output: out + err + (hang ?? ""), usage };
}

/** @returns the report of a hang, with the processes that were left */
async function endIfHung(
  pid: number,
  cgroup: Cgroup | undefined,
  ended: Promise<unknown>,
  limitSeconds: number | undefined,
): Promise<string | undefined> {
  if (limitSeconds === undefined || await settlesWithin(limitSeconds * 1000, ended)) return undefined;
  const processes = await cgroup?.processes() ?? "";
  await passOn("TERM", pid);
  // A child that has outlived the part can keep its output open.
  if (!await settlesWithin(GRACE_MS, ended)) await (cgroup?.kill() ?? passOn("KILL", pid));
  return `\n${processes}\nerror: Waited ${Math.round(limitSeconds)} s in vain for the part to end\n`;
}
