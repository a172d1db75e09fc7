// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `deno task test [PATH…]`: installs what the tests need, checks the source, builds the executable, and runs
 * the tests: each as root, all else as the user who calls. The last line is always `N passed, N failed`;
 * exits 1 unless all passed. See test/options.ts, and lib/docs/internals/testing.md.
 */
import { randomInt } from "node:crypto";
import { resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { ROOT } from "./paths.ts";
import { print, printedProgress } from "./progress.ts";
import { handBack } from "./root.ts";
import { describeElapsed, hangLimitSeconds } from "./test/budgets.ts";
import { Dependencies } from "./test/dependencies.ts";
import { DURATIONS_FILE, readDurations, updateDurations } from "./test/durations.ts";
import { Interruption } from "./test/interruption.ts";
import { describeTimes } from "./test/measured_times.ts";
import { parseOptions, USAGE } from "./test/options.ts";
import { closingLines } from "./test/outcome.ts";
import { PassRecorder } from "./test/pass_recorder.ts";
import { describePlan, planRun } from "./test/plan.ts";
import { installFor } from "./test/prerequisites.ts";
import { Recorder } from "./test/recorder.ts";
import { denoCommand, narrowingVariable } from "./test/repeat.ts";
import { runPlan } from "./test/run_plan.ts";
import { inStartOrder } from "./test/schedule.ts";
import { changedFiles, readSourceTree } from "./test/source_tree.ts";

/** Gets the measurements of a run without `--record`. */
const MEASURED_DURATIONS = ".lab/durations.json";

/** Walks derive further seeds by multiplying theirs, within 32 bits. */
const SEED_LIMIT = 1_000_000;

async function main(): Promise<number> {
  if (Deno.args.includes("--help") || Deno.args.includes("-h")) {
    print(USAGE);
    return 0;
  }
  const options = parseOptions(Deno.args);
  if (options.adopt !== undefined) {
    const measured = await readDurations(resolve(Deno.env.get("INIT_CWD") ?? ".", options.adopt));
    await updateDurations(fileURLToPath(DURATIONS_FILE), measured, readSourceTree(ROOT));
    print(`Recorded ${measured.size} durations.\n`);
    return 0;
  }
  const seed = options.seed ?? (options.tier === "release" ? String(randomInt(2, SEED_LIMIT)) : undefined);
  if (seed !== undefined) Deno.env.set("VIRTX_TEST_SEED", seed);
  if (options.long) Deno.env.set("VIRTX_TEST_LONG", "1");
  const env = Deno.env.toObject();
  const unusual = env.VIRTX_TEST_LONG === undefined ? narrowingVariable(env) : "--long";
  if (options.record && unusual !== undefined) {
    throw new Error(`--record cannot be combined with ${unusual}, which changes how long the tests take`);
  }

  const tree = readSourceTree(ROOT);
  const dependencies = new Dependencies(tree);
  const durations = await readDurations();
  const changed = options.changed ? await changedFiles(ROOT) : [];
  const parts = planRun(options, { tree, durations, dependencies, changed });
  for (const { name, duration: { wall, cpu } } of options.list ? inStartOrder(parts) : []) {
    print(`${name.padEnd(52)} ${wall.toFixed(0).padStart(5)} s, CPU ${cpu.toFixed(0).padStart(5)} s\n`);
  }
  print(`${describePlan(parts, durations, navigator.hardwareConcurrency)}\n`);
  if (options.list) return 0;
  const seedNote = seed === undefined ? undefined : `To repeat the random choices: --seed ${seed}`;
  if (seedNote !== undefined) print(`${seedNote}\n`);

  const onThisSystem = parts.filter(({ stack }) => stack === undefined);
  await installFor(onThisSystem.flatMap(({ files }) => files), dependencies, printedProgress);
  const invocation = { execPath: Deno.execPath(), version: Deno.version.deno, env };
  const surveys: string[] = [];
  const durationsPath = options.record ? fileURLToPath(DURATIONS_FILE) : `${ROOT}/${MEASURED_DURATIONS}`;
  const recorder = unusual === undefined ? new Recorder(durationsPath, durations, tree) : undefined;
  const passRecorder = await PassRecorder.start(ROOT, env);
  using interruption = new Interruption();
  const outcome = await runPlan(parts, {
    signal: interruption.signal,
    invocation,
    limitSecondsOf: options.tier !== undefined && unusual === undefined ? hangLimitSeconds : undefined,
    onNote: (note, { stack }) => stack !== undefined && surveys.push(note),
    recorder,
    passRecorder,
  });
  const rest = `To run the rest of the suite: ${denoCommand(["task", "test", "rest"], invocation)}`;
  const advice = [
    ...recorder?.measured.size ? [describeTimes(recorder.measured, durations)] : [],
    ...passRecorder.notes,
    ...surveys.length > 0 ? [surveys.join("\n")] : [],
    ...seedNote === undefined ? [] : [seedNote],
    describeElapsed(options.tier, performance.now() / 1000),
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
