// SPDX-License-Identifier: GPL-2.0-or-later
import { parseArgs } from "node:util";
import { type Stack, stackNamed, STACKS } from "../stack/stacks.ts";
import { stackTests } from "./stack_tests.ts";
import { RELEASE_TESTS, type Tier } from "./tiers.ts";

export const USAGE = `Usage: deno task test [PATH…] [OPTION…]

  PATH          a file or directory below tests/. By default the quick unit tests and the main labs
  rest          the other unit and lab tests
  release       what a release needs beyond CI, on one build and with a new seed
  stacks        the tests that depend the most on QEMU and libvirt, or PATH…, on four other Debians
  --stack NAME  only on this one: backports, trixie, sid or modular
  modular       the README's single host from the .rpm, on the stack of that name
  --long        gives walks, matrices, fuzzers and the soak their long form
  --no-build    uses the executable that the previous run has built
  --changed     only the tests that depend on what differs from the branch main
  --seed N      seeds the random choices. The default is 1, and a new seed for release
  --record      writes the measured durations to scripts/test/durations.json
  --adopt FILE  runs nothing, and records the durations in FILE, such as .lab/durations.json
  --list        shows what would run, and how long it would take
`;

/** Tests, and where they run. */
export interface Selection {
  /** Files and directories, relative to the project. */
  readonly paths: readonly string[];
  /** Without one, they run on this machine's own system. */
  readonly stack?: Stack;
}

/** The command line of `deno task test`. */
export interface Options {
  readonly selections: readonly Selection[];
  readonly tier: Tier | undefined;
  readonly long: boolean;
  /** False if dist/ is up to date. */
  readonly build: boolean;
  readonly seed: string | undefined;
  readonly changed: boolean;
  readonly record: boolean;
  /** A file of measured durations that are to be recorded. */
  readonly adopt: string | undefined;
  readonly list: boolean;
}

/** @throws Error if the arguments are wrong */
export function parseOptions(args: readonly string[]): Options {
  const flag = { type: "boolean", default: false } as const;
  const { values: { stack: stackNames = [], adopt, seed, ...flags }, positionals: words } = parseArgs({
    args: [...args],
    allowPositionals: true,
    allowNegative: true,
    options: {
      seed: { type: "string" },
      stack: { type: "string", multiple: true },
      adopt: { type: "string" },
      long: flag,
      build: { type: "boolean", default: true },
      changed: flag,
      record: flag,
      list: flag,
    },
  });
  if (seed !== undefined && !/^\d+$/.test(seed)) throw new Error("--seed takes a number");
  const common = { ...flags, adopt, seed };
  const tier = words.find((word) => word === "rest" || word === "release");
  if (tier !== undefined && (words.length > 1 || stackNames.length > 0)) {
    throw new Error(`${tier} cannot be combined with paths or stacks`);
  }
  if (tier === "release") {
    // The modular stack has the QEMU of Debian 13, so it shows nothing new about a guest's data.
    const stacks = STACKS.filter(({ isModular }) => !isModular);
    return { ...common, tier, selections: [{ paths: RELEASE_TESTS }, ...onStacks(stacks, [])] };
  }
  // A shell completes the names of files with their directory.
  const paths = words.filter((word) => word !== "stacks" && word !== tier)
    .map((word) => `tests/${word.replace(/^(\.\/)?tests\/|\/+$/g, "")}`);
  if (stackNames.length === 0 && paths.some((path) => /^tests\/modular\b/.test(path))) {
    stackNames.push("modular");
  }
  if (words.includes("stacks") || stackNames.length > 0) {
    const stacks = stackNames.length > 0 ? [...new Set(stackNames)].map(stackNamed) : STACKS;
    return { ...common, tier: undefined, selections: onStacks(stacks, paths) };
  }
  if (paths.length > 0) return { ...common, tier: undefined, selections: [{ paths }] };
  return {
    ...common,
    tier: tier ?? (flags.changed ? undefined : "default"),
    selections: [{ paths: ["tests/unit", "tests/lab"] }],
  };
}

/** @param paths if there are none, each stack gets its usual tests */
function onStacks(stacks: readonly Stack[], paths: readonly string[]): readonly Selection[] {
  return stacks.map((stack) => ({ stack, paths: paths.length > 0 ? paths : stackTests(stack) }));
}
