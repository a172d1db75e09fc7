// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * `deno task test`: installs what the tests need, checks the source, builds the executable, and runs the
 * tests: each as root, all else as the user who calls. The last line is always `N passed, N failed`; exits 1
 * unless all passed. Skipped tests, and flaky parts that passed only on a retry, are named above it.
 *
 *     deno task test                 tests/unit and tests/lab; also tests/fresh if CI is set
 *     deno task test unit/daemon     those below tests/unit/daemon
 *     deno task test --changed       those that depend on what differs from the branch main, without checking
 *                                    the source
 *     deno task test --changed unit  only such unit tests. The tests in the lab run the executable, which
 *                                    depends on all of lib/
 *     deno task test fresh           on a new Debian that is made for the purpose
 *     deno task test long            those that take too long for every day: tests/long and tests/fresh
 *     deno task test long --resume   the same without the files that have passed on exactly this source.
 *                                    On two processors all of them take six hours or more
 *     deno task test debians         `deno task test` on a new Debian 12 and 13, as root and as a user
 *     deno task test stock           our .deb on emulated Debian 12 and 13 with AppArmor, NFS and leases
 *     deno task test campaign        ten minutes of random requests, other tools and failures, and the tests
 *                                    of its checker
 *     … --seed 5                     repeats the random choices of the run with that seed
 *
 * With VIRTX_TEST_EARLIER=/path/to/virtxd, one host of the campaign runs that executable, which is of an
 * earlier version.
 */
import { pathToFileURL } from "node:url";
import { forEachConcurrently } from "../lib/std/concurrently.ts";
import { must } from "./command.ts";
import { guestImage } from "./guest/image.ts";
import { CEPH_PACKAGES } from "./lab/ceph.ts";
import { BROWSER_PACKAGES, ensurePackages, FRESH_ROOT_PACKAGES } from "./packages.ts";
import { ROOT } from "./paths.ts";
import { print, printedProgress as progress, seconds } from "./progress.ts";
import { asRoot, handBack } from "./root.ts";
import { keycloakArchive } from "./test/keycloak.ts";
import { changedFiles, readSources, testsOf } from "./test/changed.ts";
import { readCounts, skippedTests } from "./test/junit.ts";
import { afterRetry, closingLines, NOTHING_RUN, type Outcome, sum } from "./test/outcome.ts";
import { PassedParts, sourceVersion } from "./test/passed_parts.ts";
import { failuresIn, heard, onlyWaited } from "./test/transcript.ts";

/** Set for `long`. */
let passedParts: PassedParts | undefined;

/**
 * Runs a command with a network of its own, of a loopback device alone: with its usual addresses, whatever
 * the machine's are, and with ports that nobody else has. A lab that the command starts is connected to it.
 */
const WITH_OWN_LOOPBACK = ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"];

/** Runs a command and returns its output; `printed` copies the output to this terminal as it comes. */
async function overheard(
  argv: readonly string[],
  { printed }: { readonly printed: boolean },
): Promise<{ success: boolean; said: string }> {
  const [program = "", ...rest] = argv;
  const child = new Deno.Command(program, {
    args: rest,
    cwd: ROOT,
    stdin: "null",
    stdout: "piped",
    stderr: "piped",
  }).spawn();
  const [out, err] = await Promise.all([
    heard(child.stdout, printed ? Deno.stdout : undefined),
    heard(child.stderr, printed ? Deno.stderr : undefined),
  ]);
  return { success: (await child.status).success, said: out + err };
}

/** A heading, the task's own output, and how long it took. */
async function stage(title: string, task: () => Promise<Outcome>): Promise<Outcome> {
  print(`\n== ${title}\n`);
  const began = performance.now();
  const counts = await task();
  print(`== ${title}: ${seconds(performance.now() - began)}\n`);
  return counts;
}

/**
 * Directories in which each file or directory has a process of its own: a process that libvirt's threads end
 * neither hides what went wrong nor takes other tests along. The number says how many of them run at a time.
 * Those in unit, lab and long wait as much as they work, or longer, and each has a network or a lab of its
 * own.
 */
const EACH_ALONE: Readonly<Record<string, number>> = {
  "tests/unit": 3 * navigator.hardwareConcurrency,
  "tests/lab": 2 * navigator.hardwareConcurrency,
  "tests/fresh": 1,
  "tests/long": 2 * navigator.hardwareConcurrency,
  "tests/debians": 1,
  "tests/campaign": 1,
  "tests/stock": 1,
};

/** @param beside other directories whose tests run at the same time */
async function runTests(path: string, beside: readonly string[] = []): Promise<Outcome> {
  const lanes = EACH_ALONE[path];
  if (lanes === undefined) return await runProcess(path);
  const parts = (await Promise.all([...beside, path].map(partsOf))).flat();
  if (lanes === 1) {
    let all = NOTHING_RUN;
    for (const part of parts) all = sum(all, await stage(part, () => runProcess(part)));
    return all;
  }
  return await runConcurrently(parts, lanes);
}

/**
 * The maximum number of parts that are run again. More of them failed for another reason than a busy machine.
 */
const AGAIN_MAX = 3;

/**
 * Files that use a processor for less than a fifth of their time: they wait for what hosts give up after a
 * while, or look at once a minute.
 */
const WAITING = [
  /\/lab\/(cli_interrupt|cli_terminal|gone_hosts|ha|hang|mount|owners|picture)_test\.ts$/,
  /\/long\/(fencing|ha|ha_faults|ha_fencing|ha_mishaps|iscsi)_test\.ts$/,
];

/**
 * Files that install a new Debian. They share a cache of packages, which only one of them can use at a time.
 */
const INSTALLING = /\/(fresh\/.*|long\/(demo|distribution|host|packages|sudo)_test\.ts)$/;

/** Files that fail beside other work: they keep two cores busy, or have a limit for answer times. */
const ALONE = /\/long\/(ceph_fence|kernel_hosts|nfs_hosts|crowd)_test\.ts$/;

/**
 * Runs tests, several at a time, and some more of those that mostly wait. A part in which something only took
 * too long is run once more, alone, and is reported as flaky if it then passes. A wrong answer is never asked
 * for again.
 */
async function runConcurrently(parts: readonly string[], lanes: number): Promise<Outcome> {
  const outcomes = new Map<string, Outcome>();
  const run = async (part: string) => {
    const outcome = await runBeside(part);
    outcomes.set(part, outcome);
    if (outcome.failed === 0) await passedParts?.add(part);
  };
  const { working = [], waiting = [], installing = [], alone = [] } = Object.groupBy(parts, (part) => {
    if (ALONE.test(part)) return "alone";
    if (INSTALLING.test(part)) return "installing";
    return WAITING.some((files) => files.test(part)) ? "waiting" : "working";
  });
  await Promise.all([
    forEachConcurrently(lanes, working, run),
    forEachConcurrently(navigator.hardwareConcurrency, waiting, run),
    forEachConcurrently(1, installing, run),
  ]);
  for (const part of alone) await run(part);
  const again = parts.filter((part) => outcomes.get(part)?.onlyWaited);
  if (again.length > 0 && again.length <= AGAIN_MAX) {
    print("\n  Something took too long. Once more, with the machine to itself:\n");
    for (const part of again) {
      outcomes.set(part, afterRetry(part, outcomes.get(part) ?? NOTHING_RUN, await runBeside(part)));
    }
  }
  return [...outcomes.values()].reduce(sum, NOTHING_RUN);
}

/** Runs tests beside others: one line tells how they went, and they are quoted only where they failed. */
async function runBeside(part: string): Promise<Outcome> {
  const before = passedParts?.before(part);
  if (before !== undefined) {
    print(`  ${part.padEnd(48)} has passed ${before}\n`);
    return NOTHING_RUN;
  }
  const began = performance.now();
  const outcome = await runProcess(part, { printed: false });
  const { passed, failed, failures } = outcome;
  print(`  ${part.padEnd(48)} ${passed} passed, ${failed} failed, ${seconds(performance.now() - began)}\n`);
  for (const failure of failures) print(`\n${failure}\n`);
  return outcome;
}

/** Files that run for longer than their size suggests. */
const LONG_RUNNING =
  /\/(lab\/(campaign|migration|migration_faults|setup)|long\/(abuse|all_cases|demo|ha|kernel_\w+|kill))_test\.ts$/;

/**
 * The test files in a directory, and the directories in it that are not support for others. The largest come
 * first: they tend to take longest, and the last to start should be over soon.
 */
async function partsOf(directory: string): Promise<string[]> {
  const entries = await Array.fromAsync(Deno.readDir(`${ROOT}/${directory}`));
  const paths = entries.filter(({ name, isDirectory }) =>
    isDirectory ? name !== "support" : name.endsWith("_test.ts")
  ).map(({ name }) => `${directory}/${name}`);
  const parts = await Promise.all(
    paths.map(async (path) => {
      return { path, size: LONG_RUNNING.test(path) ? Infinity : await sizeOf(`${ROOT}/${path}`) };
    }),
  );
  return parts.sort((a, b) => a.size === b.size ? 0 : b.size - a.size)
    .flatMap(({ path }) => HALVED.test(path) ? [`${path} 1/2`, `${path} 2/2`] : [path]);
}

/**
 * The slowest directories of unit tests. Each is split into two halves that run in processes of their own.
 */
const HALVED = /\/unit\/(api|cli|cluster|vm)$/;

/** The bytes in a file, or in all files below a directory. */
async function sizeOf(path: string): Promise<number> {
  const { isDirectory, size } = await Deno.stat(path);
  if (!isDirectory) return size;
  const entries = await Array.fromAsync(Deno.readDir(path));
  const sizes = await Promise.all(entries.map(({ name }) => sizeOf(`${path}/${name}`)));
  return sizes.reduce((sum, one) => sum + one, 0);
}

/**
 * One module that has all test files below a directory. Together they load what they import only once, which
 * takes a quarter of the processor time of unit tests.
 * @param part the directory, and which half of its files if it is {@link HALVED}
 */
async function joined(part: string, scratch: string): Promise<string> {
  const [directory = "", half] = part.split(" ");
  const files = (await must(["find", `${ROOT}/${directory}`, "-name", "*_test.ts"])).trim().split("\n")
    .sort().filter((_, at) => half === undefined || at % 2 === (half === "1/2" ? 0 : 1));
  const module = `${scratch}/all_test.ts`;
  await Deno.writeTextFile(module, files.map((file) => `import "${pathToFileURL(file)}";\n`).join(""));
  return module;
}

/**
 * Tests that need nothing from outside; the others download packages. Those in a browser must not see the
 * machine's network: Chromium drops its connections whenever another lab adds an interface to it.
 */
const NEED_NO_NETWORK = /^tests\/((unit|lab)\b|long\/(page|rbd)_)/;

/** Types have been checked before. */
async function runProcess(path: string, { printed } = { printed: true }): Promise<Outcome> {
  // In a directory of ours: Linux lets not even root write to another user's file in /tmp
  // (fs.protected_regular).
  const scratch = await Deno.makeTempDir({ prefix: "virtxd-tests-" });
  const report = `${scratch}/junit.xml`;
  const isUnit = path.startsWith("tests/unit");
  try {
    const { success, said } = await overheard(
      await asRoot([
        ...(NEED_NO_NETWORK.test(path) ? WITH_OWN_LOOPBACK : []),
        Deno.execPath(),
        "test",
        "--allow-all",
        "--no-check",
        `--config=${ROOT}/deno.json`,
        `--junit-path=${report}`,
        isUnit && !path.endsWith(".ts") ? await joined(path, scratch) : path,
      ]),
      { printed },
    );
    const junit = await Deno.readTextFile(report).catch(() => "");
    // No report: it ended before its tests did.
    const counts = junit === "" ? NOTHING_RUN : { ...readCounts(junit), skipped: skippedTests(junit) };
    if (success && junit !== "") return { ...counts, failures: [] };
    // What is no test can fail as well: a file that cannot be loaded, a leak found at the end.
    const failed = Math.max(1, counts.failed);
    const failures = [`== ${path}\n${failuresIn(said)}\n`];
    return { ...counts, failed, failures, onlyWaited: onlyWaited(said) };
  } finally {
    await Deno.remove(scratch, { recursive: true });
  }
}

/** Runs Deno with arguments. A failure counts as one failed test, and its output is quoted at the end. */
async function runStep(...args: readonly string[]): Promise<Outcome> {
  const { success, said } = await overheard([Deno.execPath(), ...args], { printed: true });
  if (success) return NOTHING_RUN;
  return { passed: 0, failed: 1, failures: [`== deno ${args.join(" ")}\n${failuresIn(said)}\n`] };
}

/** The executable, and the guests that the tests in the lab start. Those tests cannot download. */
async function build(): Promise<Outcome> {
  const outcome = await runStep("run", "--allow-all", "scripts/build.ts");
  if (outcome.failed > 0) return outcome;
  Deno.env.set("VIRTX_TEST_PROGRAM", `${ROOT}/dist/bundle/main.js`); // see tests/support/program.ts
  for (const hasServices of [false, true]) await guestImage(`${ROOT}/.lab/cache`, progress, { hasServices });
  return outcome;
}

/** Formatting, lint and types, as `deno task check` has them. */
async function check(): Promise<Outcome> {
  return await runStep("task", "--quiet", "check");
}

/** The directories below tests/ that are asked for; a seed is for the tests. */
function wanted(args: string[]): readonly string[] {
  const at = args.indexOf("--seed");
  if (at >= 0) {
    const [, seed = ""] = args.splice(at, 2);
    if (!/^\d+$/.test(seed)) throw new Error("--seed takes a number");
    Deno.env.set("VIRTX_TEST_SEED", seed);
  }
  // A shell completes the names of files with their directory.
  const all = args.map((arg) => arg.replace(/^(\.\/)?tests\//, "")).flatMap((arg) =>
    arg === "long" ? ["long", "fresh"] : [arg]
  );
  if (all.includes("long")) Deno.env.set("VIRTX_TEST_LONG", "1"); // has some tests try all cases
  if (all.length > 0) return all;
  return Deno.env.has("CI") ? ["unit", "fresh", "lab"] : ["unit", "lab"];
}

async function testAll(paths: readonly string[]): Promise<readonly Outcome[]> {
  // Both at once: each of them keeps little more than one processor busy.
  const all: Outcome[] = await Promise.all([
    paths.join() === "stock" ? NOTHING_RUN : stage("Check formatting, lint and types", check),
    stage("Build the executable", build),
  ]);
  // While a new Debian is installed, there is time for the tests in the lab.
  const companion = paths.find((path) => path === "lab" || path === "long");
  const isBeside = (path: string) => path === "fresh" && companion !== undefined;
  for (const path of paths.filter((path) => !isBeside(path))) {
    const beside = path === companion ? paths.filter(isBeside).map((path) => `tests/${path}`) : [];
    const title = ["Tests in", ...beside, `tests/${path}`].join(" ");
    all.push(await stage(title, () => runTests(`tests/${path}`, beside)));
  }
  return all;
}

/**
 * Runs the tests below these directories that depend on a changed file. Only those in the lab need the
 * executable.
 */
async function testChanged(directories: readonly string[]): Promise<readonly Outcome[]> {
  const tests = testsOf(await changedFiles(ROOT), await readSources(ROOT))
    .filter((path) => directories.some((directory) => path.startsWith(`tests/${directory}`)));
  const needBuild = tests.some((path) => path.startsWith("tests/lab/"));
  return [
    needBuild ? await stage("Build the executable", build) : NOTHING_RUN,
    await stage(
      `Tests of the changes, ${tests.length} files`,
      () => runConcurrently(tests, 2 * navigator.hardwareConcurrency),
    ),
  ];
}

async function main(paths: readonly string[], { changed }: { readonly changed: boolean }): Promise<number> {
  const all = changed ? await testChanged(paths) : await testAll(paths);
  const outcome = all.reduce(sum);
  print(closingLines(outcome));
  return outcome.failed === 0 ? 0 : 1;
}

async function script(): Promise<number> {
  try {
    const changed = Deno.args.includes("--changed");
    const paths = wanted(Deno.args.filter((arg) => arg !== "--changed" && arg !== "--resume"));
    if (paths.includes("long")) {
      const resumes = Deno.args.includes("--resume");
      passedParts = await PassedParts.open(`${ROOT}/.lab/long-passed.txt`, {
        commit: await sourceVersion(ROOT),
        resumes,
      });
    }
    const fresh = paths.some((path) => /^(debians|fresh|long|stock)\b/.test(path));
    const hasBrowser = paths.some((path) => /^(lab|long)(\/page_|\/?$)/.test(path));
    await ensurePackages(progress, [
      ...fresh ? FRESH_ROOT_PACKAGES : ["git"],
      ...hasBrowser ? BROWSER_PACKAGES : [],
      ...paths.some((path) => /^(lab|long)(\/(ceph|rbd)|\/?$)/.test(path)) ? CEPH_PACKAGES : [],
    ]);
    if (paths.some((path) => /^long(\/page_sso|\/?$)/.test(path))) await keycloakArchive(progress);
    await asRoot([]); // sudo asks now, rather than when all is built
    try {
      return await main(paths, { changed });
    } finally {
      await handBack();
    }
  } catch (error) {
    print(`${error instanceof Error ? error.message : error}\n`);
    print("\n0 passed, 1 failed\n");
    return 1;
  }
}

Deno.exit(await script());
