// SPDX-License-Identifier: GPL-2.0-or-later
import { TOO_OLD_COMMIT } from "../../tests/long/support/version_before.ts";
import { type Duration, durationOf, type Durations, total } from "./durations.ts";
import { partition } from "./partition.ts";

/** What runs in one process: test files, or a step such as the build. */
export interface Part {
  readonly name: string;
  /** Its test files. A step has none. */
  readonly files: readonly string[];
  /** A step's arguments for Deno. */
  readonly command?: readonly string[];
  readonly duration: Duration;
  /** The names of the steps that must have passed before it starts. */
  readonly needs: readonly string[];
  /** Whether it starts a lab or something as heavy. */
  readonly isLab: boolean;
  /** Whether it runs beside nothing at all, or beside no other part that installs a Debian. */
  readonly exclusive?: "alone" | "installing";
  /** The name of the stack that it is about. Without one, it runs on this machine's own system. */
  readonly stack?: string;
}

export const BUILD = "build";
const GUESTS = "guests";
const PREVIOUS = "previous release";
const TOO_OLD = "refused release";
export const CHECK = "check";

/** Through these, a unit test runs what the build makes. */
const PROGRAMS = ["tests/support/program.ts", "scripts/executable.ts"];
/** Through this, a test borrows a lab. */
const SHARED_LAB = "tests/lab/support/shared_lab.ts";
/** Through this, a test runs an earlier release. */
const VERSION_BEFORE = "tests/long/support/version_before.ts";

/** Files that install a new Debian. Only one at a time can use their cache of packages. */
const INSTALLING =
  /^tests\/(fresh\/.*|platforms\/(demo|distribution|host|packages|repositories|sudo)_test\.ts)$/;

/** Files that fail or crawl beside other work: they keep two cores busy, or have a limit for answer times. */
const ALONE =
  /^tests\/((arm64|campaign|debians|kvm|san|selinux|soak|zfs)\/.*|stock\/(?!upgrade_test).*|(long\/(crowd|trimming_guest)|platforms\/(features\/ha\/ceph_fence|kernel_hosts|lvm_matrix|nfs_hosts))_test\.ts)$/;

/** Directories of unit tests that are large, or that change or measure the process in which they run. */
const APART =
  /^tests\/unit\/(api|build|cli|cluster|daemon|features\/\w+|http|libvirt|posix|scripts|storage|vm)(?=\/)/;

/** The other unit tests count as one directory: alone, most would take longer to load than to run. */
const OTHER_UNIT_TESTS = "tests/unit/others";

/** A directory of unit tests that takes longer is split. Each piece has to load the product again. */
const UNIT_PART_SECONDS = 180;
/** Likewise for the files that share labs. Each piece starts its own. */
const SHARED_LAB_PART_SECONDS = 240;

/** Whether a test file imports a module, however indirectly. */
export type Loads = (file: string, module: string) => boolean;

/**
 * Whether a test needs nothing from outside; the others download packages. Those in a browser must not see
 * the machine's network: Chromium drops its connections whenever another lab adds an interface to it.
 */
export function needsNoNetwork(file: string): boolean {
  return /^tests\/((unit|lab|modular|soak)\/|long\/(.*\/)?(abuse|fuzz|page|rbd)_)/.test(file);
}

/**
 * Groups test files into parts. The unit tests of a directory share a process, which saves three quarters of
 * their CPU time, and so do the files that share labs. Any other file has its own, so that a crash in
 * libvirt's threads takes no other along.
 */
export function testParts(files: readonly string[], durations: Durations, loads: Loads): readonly Part[] {
  const durationOfAll = (some: readonly string[]) => total(some.map((file) => durationOf(file, durations)));
  const groups = Map.groupBy(files.toSorted(), (file) => groupOf(file, loads));
  return [...groups].flatMap(([path, group]) => {
    const isLab = !path.startsWith("tests/unit/");
    const partSeconds = isLab ? SHARED_LAB_PART_SECONDS : UNIT_PART_SECONDS;
    const count = Math.min(group.length, Math.ceil(durationOfAll(group).wall / partSeconds));
    return partition(group, count, (some) => durationOfAll(some).wall).map((piece, at): Part => ({
      name: piece.length === 1 ? piece.join() : count === 1 ? path : `${path} ${at + 1}/${count}`,
      files: piece.toSorted(),
      duration: durationOfAll(piece),
      needs: [...new Set(piece.flatMap((file) => needsOf(file, loads)))],
      isLab,
      ...INSTALLING.test(path) && { exclusive: "installing" },
      ...ALONE.test(path) && { exclusive: "alone" },
    }));
  });
}

function groupOf(file: string, loads: Loads): string {
  if (file.startsWith("tests/unit/")) return APART.exec(file)?.[0] ?? OTHER_UNIT_TESTS;
  if (INSTALLING.test(file) || ALONE.test(file) || !loads(file, SHARED_LAB)) return file;
  if (file.startsWith("tests/lab/")) return "tests/lab (shared labs)";
  if (!file.startsWith("tests/long/")) return file;
  return needsNoNetwork(file) ? "tests/long (shared labs, no network)" : "tests/long (shared labs)";
}

function needsOf(file: string, loads: Loads): readonly string[] {
  if (file.startsWith("tests/unit/")) return PROGRAMS.some((module) => loads(file, module)) ? [BUILD] : [];
  return [
    BUILD,
    GUESTS,
    ...loads(file, VERSION_BEFORE) ? [PREVIOUS] : [],
    ...file.endsWith("/version_gate_test.ts") ? [TOO_OLD] : [],
  ];
}

/** The steps that these parts need. They make what a test without a network could not download. */
export function stepsFor(parts: readonly Part[], durations: Durations): readonly Part[] {
  const script = (path: string, ...args: readonly string[]) => ["run", "--allow-all", path, ...args];
  return [
    step(BUILD, script("scripts/build.ts"), durations),
    step(GUESTS, script("scripts/test/guests.ts"), durations),
    step(PREVIOUS, script("scripts/test/earlier_release.ts"), durations),
    step(TOO_OLD, script("scripts/test/earlier_release.ts", TOO_OLD_COMMIT), durations),
  ].filter(({ name }) => parts.some(({ needs }) => needs.includes(name)));
}

/** `deno task check`. */
export function checkStep(durations: Durations): Part {
  return step(CHECK, ["task", "--quiet", "check"], durations);
}

/** Checks only the types of some files, and of what they import. Without files, it checks all. */
export function typesStep(files: readonly string[], durations: Durations): Part {
  return step("types", ["run", "--allow-all", "scripts/check_types.ts", ...files], durations);
}

function step(name: string, command: readonly string[], durations: Durations): Part {
  return { name, files: [], command, duration: durationOf(name, durations), needs: [], isLab: false };
}
