// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `deno task test [PATH…]`: installs what the tests need, checks the source, builds the executable, and runs
 * the tests: each as root, all else as the user who calls. The last line is always `N passed, N failed`;
 * exits 1 unless all passed. See test/options.ts, and lib/docs/internals/testing.md.
 */
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { versionBefore } from "../tests/long/support/version_before.ts";
import { ROOT } from "./paths.ts";
import { print, printedProgress } from "./progress.ts";
import { handBack } from "./root.ts";
import { currentRootName } from "./stack/root.ts";
import { Dependencies } from "./test/dependencies.ts";
import { DURATIONS_FILE, readDurations, updateDurations } from "./test/durations.ts";
import { Interruption } from "./test/interruption.ts";
import { describeTimes } from "./test/measured_times.ts";
import { parseOptions, USAGE } from "./test/options.ts";
import { closingLines } from "./test/outcome.ts";
import { PassRecorder } from "./test/pass_recorder.ts";
import { inputDigests, Passes } from "./test/passes.ts";
import { planRun } from "./test/plan.ts";
import { installFor } from "./test/prerequisites.ts";
import { Recorder } from "./test/recorder.ts";
import { denoCommand, narrowingVariable, settingsIn } from "./test/repeat.ts";
import { runPlan } from "./test/run_plan.ts";
import { inStartOrder } from "./test/schedule.ts";
import { changedFiles, readSourceTree, testFiles } from "./test/source_tree.ts";

/** Gets the measurements of a run without `--record`. */
const MEASURED_DURATIONS = ".lab/durations.json";

async function main(): Promise<number> {
  if (Deno.args.includes("--help") || Deno.args.includes("-h")) {
    print(USAGE);
    return 0;
  }
  const options = parseOptions(Deno.args, { isCi: Boolean(Deno.env.get("CI")) });
  if (options.adopt !== undefined) {
    const measured = await readDurations(resolve(Deno.env.get("INIT_CWD") ?? ".", options.adopt));
    await updateDurations(fileURLToPath(DURATIONS_FILE), measured, readSourceTree(ROOT));
    print(`Recorded ${measured.size} durations.\n`);
    return 0;
  }
  if (options.seed !== undefined) Deno.env.set("VIRTX_TEST_SEED", options.seed);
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
  const isComparable = options.record || options.stacks.length === 0 && narrowingVariable(env) === undefined;
  const durationsPath = options.record ? fileURLToPath(DURATIONS_FILE) : `${ROOT}/${MEASURED_DURATIONS}`;
  const recorder = isComparable ? new Recorder(durationsPath, durations, tree) : undefined;
  const passRecorder = await PassRecorder.start(ROOT, env);
  using interruption = new Interruption();
  const outcome = await runPlan(parts, {
    signal: interruption.signal,
    invocation,
    passes,
    roots,
    onNote: (note, { stack }) => stack !== undefined && surveys.push(note),
    recorder,
    passRecorder,
  });
  const rest = `To run the rest of the suite: ${denoCommand(["task", "test", "rest"], invocation)}`;
  const advice = [
    ...recorder?.measured.size ? [describeTimes(recorder.measured, durations)] : [],
    ...passRecorder.notes,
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
