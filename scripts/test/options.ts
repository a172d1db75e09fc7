// SPDX-License-Identifier: GPL-2.0-or-later
import { parseArgs } from "node:util";
import { type Stack, stackNamed, STACKS } from "../stack/stacks.ts";
import { MODULAR_TESTS, STACK_TESTS } from "./stack_tests.ts";
import type { Tier } from "./tiers.ts";

export const USAGE = `Usage: deno task test [PATH…] [OPTION…]

  PATH          a file or directory below tests/. By default the quick unit tests and the main labs
  rest          the other unit and lab tests, and fresh if CI is set
  stacks        the tests that depend the most on QEMU and libvirt, or PATH…, on four other Debians
  --stack NAME  only on this one: backports, trixie, sid or modular
  modular       the README's single host from the .rpm, on the stack of that name
  --release C   the labs run the executable of the commit C, to show that a test finds an old defect
  --quick       shortens the heavy long tests. The seed decides which of their cases run
  --no-build    uses the executable that the previous run has built
  --changed     only the tests that depend on what differs from the branch main
  --resume      only the tests that have not passed since what they depend on last changed
  --shard i/n   only the i-th of n shards of about equal length
  --seed N      makes other random choices than with the default seed, 1
  --record      writes the measured durations to scripts/test/durations.json
  --adopt FILE  runs nothing, and records the durations in FILE, such as .lab/durations.json
  --list        shows what would run, and how long it would take
`;

/** The command line of `deno task test`. */
export interface Options {
  /** Files and directories, relative to the project. */
  readonly paths: readonly string[];
  /** Narrows the paths down. */
  readonly tier: Tier | undefined;
  /** The stacks on which the tests run. If there are none, they run on this machine's own system. */
  readonly stacks: readonly Stack[];
  /** The commit whose executable the labs run instead of the built one. */
  readonly release: string | undefined;
  readonly quick: boolean;
  /** False if dist/ is up to date. */
  readonly build: boolean;
  readonly seed: string | undefined;
  /** Counted from 1. */
  readonly shard: { readonly index: number; readonly count: number } | undefined;
  readonly changed: boolean;
  readonly resume: boolean;
  readonly record: boolean;
  /** A file of measured durations that are to be recorded. */
  readonly adopt: string | undefined;
  readonly list: boolean;
}

/** @throws Error if the arguments are wrong */
export function parseOptions(args: readonly string[], { isCi }: { readonly isCi: boolean }): Options {
  const flag = { type: "boolean", default: false } as const;
  const { values: { stack: stackNames = [], ...values }, positionals: words } = parseArgs({
    args: [...args],
    allowPositionals: true,
    allowNegative: true,
    options: {
      seed: { type: "string" },
      shard: { type: "string" },
      stack: { type: "string", multiple: true },
      release: { type: "string" },
      adopt: { type: "string" },
      quick: flag,
      build: { type: "boolean", default: true },
      changed: flag,
      resume: flag,
      record: flag,
      list: flag,
    },
  });
  if (values.seed !== undefined && !/^\d+$/.test(values.seed)) throw new Error("--seed takes a number");
  if (values.record && values.shard !== undefined) {
    throw new Error("--record cannot be combined with --shard: new durations move files between the shards");
  }
  if (values.record && values.quick) {
    throw new Error("--record cannot be combined with --quick: the durations are those of full runs");
  }
  if (stackNames.length === 0 && words.some((word) => /^(\.\/)?(tests\/)?modular\b/.test(word))) {
    stackNames.push("modular");
  }
  const isOnStacks = words.includes("stacks") || stackNames.length > 0;
  if (values.record && (isOnStacks || values.release !== undefined)) {
    throw new Error("--record measures this version on this machine: leave out stacks and --release");
  }
  if (isOnStacks && values.shard !== undefined) {
    throw new Error("stacks cannot be combined with --shard: divide the work with --stack");
  }
  const given = words.filter((word) => word !== "stacks");
  const positionals = isOnStacks && given.length === 0 ? [...STACK_TESTS, MODULAR_TESTS] : given;
  const stacks = stackNames.length > 0 ? [...new Set(stackNames)].map(stackNamed) : STACKS;
  const isRest = positionals.includes("rest");
  if (isRest && positionals.length > 1) throw new Error("rest cannot be combined with paths");
  const isDefault = positionals.length === 0 && !values.changed;
  // A shell completes the names of files with their directory.
  const named = positionals.map((path) => path.replace(/^(\.\/)?tests\/|\/+$/g, ""))
    .flatMap((path) => path === "long" && !values.quick ? ["long", "fresh"] : [path]);
  const paths = named.length > 0 && !isRest ? named : ["unit", "lab", ...isCi ? ["fresh"] : []];
  return {
    ...values,
    paths: paths.map((path) => `tests/${path}`),
    tier: isRest ? "rest" : isDefault ? "default" : undefined,
    stacks: isOnStacks ? stacks : [],
    release: values.release,
    adopt: values.adopt,
    seed: values.seed,
    shard: values.shard === undefined ? undefined : parseShard(values.shard),
  };
}

function parseShard(text: string): Options["shard"] {
  const [index = 0, count = 0] = /^(\d+)\/(\d+)$/.exec(text)?.slice(1).map(Number) ?? [];
  if (index < 1 || index > count) throw new Error("--shard takes i/n, with i from 1 to n, such as 2/6");
  return { index, count };
}
