// SPDX-License-Identifier: GPL-2.0-or-later
/** Builds, caches and enters the Debian root of a stack. All of this needs root. */
import { must } from "../command.ts";
import { cached, hashOf } from "../guest/image_cache.ts";
import { labPackages } from "../packages/names.ts";
import { ROOT, STACK_ROOTS } from "../paths.ts";
import type { Progress } from "../progress.ts";
import type { Stack } from "./stacks.ts";

const WEEK_MS = 7 * 24 * 60 * 60_000;
const BUILD_TIMEOUT_MS = 60 * 60_000;

/**
 * However this process ends, the script ends with it, and so do all processes that the script has started.
 */
const FRESH_ROOT = ["setpriv", "--pdeathsig", "KILL", `${ROOT}/scripts/fresh_root.sh`];

/** The modular stack's root is built again when one of these changes. */
const MODULAR_RECIPE: readonly string[] = [
  "stack/modular.ts",
  "lab/modular_libvirt.sh",
  "lab/modular_units.sh",
  "lab/packaging.ts",
  "lab/socket_activator.c",
];

/** The variables that a command in a root inherits. */
const INHERITED = /^(VIRTX_.*|UPDATE_GOLDEN|NO_COLOR|NO_PROXY)$/i;

/** A stack's root, which is not removed from the cache until this is disposed. */
export interface StackRoot extends Disposable {
  /** Returns the command line that runs a command on an overlay of the root, in the project's directory. */
  command(argv: readonly string[]): string[];
}

/**
 * The name of a root in the cache. It changes with the lab's packages, and weekly, since Debian's change
 * too.
 */
export async function rootName(stack: Stack, packages: readonly string[], nowMs: number): Promise<string> {
  return `${Math.floor(nowMs / WEEK_MS)}-${await hashOf([stack.suite, ...stack.backports, ...packages])}`;
}

/** Whether a root is from an earlier week. Others may belong to a checkout with different packages. */
export function isOutdated(name: string, current: string): boolean {
  return parseInt(name) < parseInt(current);
}

/** The name of the root that a stack has now. */
async function currentRootName(stack: Stack): Promise<string> {
  const recipe = await Promise.all(
    (stack.isModular ? MODULAR_RECIPE : []).map((path) => Deno.readTextFile(`${ROOT}/scripts/${path}`)),
  );
  return await rootName(stack, [...labPackages("VERSION_ID=12"), ...labPackages(""), ...recipe], Date.now());
}

/**
 * Opens the root of a stack, and builds it first if the cache has no current one.
 * @param shared the paths of this machine that commands see there, beside the project
 */
export async function openRoot(
  stack: Stack,
  shared: readonly string[],
  progress: Progress,
): Promise<StackRoot> {
  const cache = `${ROOT}/.lab/cache/${STACK_ROOTS}/${stack.name}`;
  const name = await currentRootName(stack);
  const sharing = await shareProject();
  const directory = await cached(
    cache,
    name,
    (work) => progress.step(`Build the root of ${stack.title}`, () => build(stack, sharing, work)),
  );
  const inUse = await Deno.open(directory);
  await inUse.lock(false);
  await removeOutdated(cache, name);
  const executable = Deno.env.get("VIRTX_TEST_EXECUTABLE");
  const more = [...shared, ...executable ? [executable] : []].flatMap((path) => ["--share", path]);
  const overlay = ["--over", await Deno.realPath(directory)];
  const fresh = [...FRESH_ROOT, ...overlay, ...sharing.options, ...more, stack.suite];
  return {
    command: (argv) => [...fresh, ...sharing.environment, ...argv],
    [Symbol.dispose]: () => inUse.close(),
  };
}

/** What makes the project, Deno and their caches appear in a root, at the paths that they have here. */
interface Sharing {
  /** Options of fresh_root.sh. */
  readonly options: readonly string[];
  /** The `env` command that goes before a command in the root. */
  readonly environment: readonly string[];
}

async function shareProject(): Promise<Sharing> {
  const deno = Deno.execPath();
  const { denoDir } = JSON.parse(await must([deno, "info", "--json"])) as { denoDir: string };
  await Deno.mkdir(`${ROOT}/.lab/cache`, { recursive: true });
  const cache = await Deno.realPath(`${ROOT}/.lab/cache`); // it may be a link to a shared directory
  const paths = [ROOT, cache, deno, denoDir];
  const inherited = Object.entries(Deno.env.toObject()).filter(([name]) => INHERITED.test(name));
  const system = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
  return {
    options: ["--at", ROOT, ...paths.flatMap((path) => ["--share", path])],
    environment: [
      "env",
      `PATH=${system}:${deno.slice(0, deno.lastIndexOf("/"))}`,
      `DENO_DIR=${denoDir}`,
      ...inherited.map(([name, value]) => `${name}=${value}`),
    ],
  };
}

async function build(stack: Stack, sharing: Sharing, work: string): Promise<string> {
  const options = ["--keep", "--packages", "ca-certificates", ...sharing.options];
  const install = [Deno.execPath(), "run", "--allow-all", "scripts/stack/install.ts", stack.name];
  const output = await must([...FRESH_ROOT, ...options, stack.suite, ...sharing.environment, ...install], {
    env: { TMPDIR: work },
    timeoutMs: BUILD_TIMEOUT_MS,
  });
  const root = /^ +Kept: (.*)$/m.exec(output)?.[1];
  if (root === undefined) throw new Error("fresh_root.sh does not say where the new root is");
  return root;
}

/** Removes the roots of earlier weeks, except those in which something still runs. */
async function removeOutdated(cache: string, current: string): Promise<void> {
  for await (const { name } of Deno.readDir(cache)) {
    if (!isOutdated(name, current)) continue;
    const path = `${cache}/${name}`;
    const unlessInUse = ["flock", "--nonblock", "--conflict-exit-code=0", path];
    await must([...unlessInUse, "rm", "-rf", "--one-file-system", path], { timeoutMs: BUILD_TIMEOUT_MS });
  }
}
