// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `deno task test [PATH…]`: installs what the tests need, checks the source, builds the executable, and runs
 * the tests: each as root, all else as the user who calls. The last line is always `N passed, N failed`;
 * exits 1 unless all passed. See lib/docs/internals/testing.md.
 *
 *     PATH          a file or directory below tests/. By default the quick unit tests and the main labs
 *     rest          the other unit and lab tests, and fresh if CI is set
 *     stacks        the tests that depend the most on QEMU and libvirt, or PATH…, on three other Debians
 *     --stack NAME  only on this one: backports, trixie or sid
 *     --release C   the labs run the executable of the commit C, to show that a test finds an old defect
 *     --quick       shortens the heavy long tests. The seed decides which of their cases run
 *     --no-build    uses the executable that the previous run has built
 *     --changed     only the tests that depend on what differs from the branch main
 *     --resume      only the tests that have not passed since what they depend on last changed
 *     --shard i/n   only the i-th of n shards of about equal length
 *     --seed N      makes other random choices than with the default seed, 1
 *     --record      writes the measured durations to scripts/test/durations.json
 *     --list        shows what would run, and how long it would take
 */
import { versionBefore } from "../tests/long/support/version_before.ts";
import { ROOT } from "./paths.ts";
import { print, printedProgress } from "./progress.ts";
import { handBack } from "./root.ts";
import { currentRootName } from "./stack/root.ts";
import { Dependencies } from "./test/dependencies.ts";
import { readDurations } from "./test/durations.ts";
import { Interruption } from "./test/interruption.ts";
import { parseOptions } from "./test/options.ts";
import { closingLines } from "./test/outcome.ts";
import { inputDigests, Passes } from "./test/passes.ts";
import { planRun } from "./test/plan.ts";
import { installFor } from "./test/prerequisites.ts";
import { Recorder } from "./test/recorder.ts";
import { denoCommand, settingsIn } from "./test/repeat.ts";
import { runPlan } from "./test/run_plan.ts";
import { inStartOrder } from "./test/schedule.ts";
import { changedFiles, readSourceTree, testFiles } from "./test/source_tree.ts";

async function main(): Promise<number> {
  const options = parseOptions(Deno.args, { isCi: Boolean(Deno.env.get("CI")) });
  if (options.seed !== undefined) Deno.env.set("VIRTX_TEST_SEED", options.seed);
  // Has some tests try all their cases.
  const isLong = options.stacks.length === 0 && options.paths.some((path) => /^tests\/long\b/.test(path));
  if (isLong) Deno.env.set("VIRTX_TEST_LONG", "1");
  if (options.quick) Deno.env.set("VIRTX_TEST_QUICK", "1");
  if (options.release !== undefined && !options.list) {
    const build = () => versionBefore(options.release);
    Deno.env.set(
      "VIRTX_TEST_EXECUTABLE",
      await printedProgress.step(`Executable of ${options.release}`, build),
    );
  }
  const env = Deno.env.toObject();

  const tree = readSourceTree(ROOT);
  const dependencies = new Dependencies(tree);
  const durations = await readDurations();
  const settings = [...settingsIn(env), env.VIRTX_TEST_SEED ?? ""];
  const passes = await Passes.open(`${ROOT}/.lab/passes.txt`, inputDigests(tree, dependencies, settings));
  const roots = new Map<string | undefined, string>();
  for (const stack of options.stacks) roots.set(stack.name, await currentRootName(stack));
  const { parts, notes } = planRun(options, {
    files: testFiles(options.paths, tree),
    durations,
    dependencies,
    changed: options.changed ? await changedFiles(ROOT) : [],
    hasPassed: (test, stack) => passes.holds(test, roots.get(stack)),
    cores: navigator.hardwareConcurrency,
  });
  for (const { name, duration: { wall, cpu } } of options.list ? inStartOrder(parts) : []) {
    print(`${name.padEnd(52)} ${wall.toFixed(0).padStart(5)} s, CPU ${cpu.toFixed(0).padStart(5)} s\n`);
  }
  print(`${notes.join("\n")}\n`);
  if (options.list) return 0;

  const onThisSystem = parts.filter(({ stack }) => stack === undefined);
  await installFor(onThisSystem.flatMap(({ files }) => files), dependencies, printedProgress);
  const invocation = { execPath: Deno.execPath(), version: Deno.version.deno, env };
  const surveys: string[] = [];
  using interruption = new Interruption();
  const outcome = await runPlan(parts, {
    signal: interruption.signal,
    invocation,
    passes,
    roots,
    onNote: (note, { stack }) => stack !== undefined && surveys.push(note),
    recorder: options.record ? new Recorder(durations, tree) : undefined,
  });
  const rest = `To run the rest of the suite: ${denoCommand(["task", "test", "rest"], invocation)}`;
  const advice = [
    ...surveys.length > 0 ? [surveys.join("\n")] : [],
    ...options.tier === "default" ? [rest] : [],
  ];
  print(closingLines(outcome, advice));
  return outcome.failed === 0 ? 0 : 1;
}

async function mainHandingBack(): Promise<number> {
  try {
    return await main();
  } finally {
    await handBack();
  }
}

try {
  Deno.exit(await mainHandingBack());
} catch (error) {
  print(`${error instanceof Error ? error.message : error}\n\n0 passed, 1 failed\n`);
  Deno.exit(1);
}
