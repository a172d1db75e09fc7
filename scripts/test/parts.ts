// SPDX-License-Identifier: GPL-2.0-or-later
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
export const CHECK = "check";

/** Files that install a new Debian. Only one at a time can use their cache of packages. */
const INSTALLING = /^tests\/(fresh\/.*|long\/(demo|distribution|host|packages|repositories|sudo)_test\.ts)$/;

/** Files that fail beside other work: they keep two cores busy, or have a limit for answer times. */
const ALONE =
  /^tests\/((arm64|campaign|debians|kvm|san|selinux|soak|stock|zfs)\/.*|lab\/soak_test\.ts|long\/(features\/ha\/ceph_fence|kernel_hosts|lvm_matrix|nfs_hosts|crowd)_test\.ts)$/;

/** Directories of unit tests that are large, or that change or measure the process in which they run. */
const APART =
  /^tests\/unit\/(api|build|cli|cluster|daemon|features\/\w+|http|libvirt|posix|scripts|storage|vm)(?=\/)/;

/** The other unit tests count as one directory: alone, most would take longer to load than to run. */
const OTHER_UNIT_TESTS = "tests/unit/others";

/** A directory of unit tests that takes longer is split. Each piece has to load the product again. */
const UNIT_PART_SECONDS = 180;
/** Likewise for the files that share labs. Each piece starts its own. */
const SHARED_LAB_PART_SECONDS = 240;

/**
 * Groups test files into parts. The unit tests of a directory share a process, which saves three quarters of
 * their CPU time, and so do the files that share labs. Any other file has its own, so that a crash in
 * libvirt's threads takes no other along.
 * @param runProgram the unit test files that run the built program
 * @param shareLabs the files that borrow their labs
 */
export function testParts(
  files: readonly string[],
  durations: Durations,
  runProgram: ReadonlySet<string>,
  shareLabs: ReadonlySet<string> = new Set(),
): readonly Part[] {
  const durationOfAll = (some: readonly string[]) => total(some.map((file) => durationOf(file, durations)));
  const groupOf = (file: string) => {
    if (file.startsWith("tests/unit/")) return APART.exec(file)?.[0] ?? OTHER_UNIT_TESTS;
    return shareLabs.has(file) ? "tests/lab (shared labs)" : file;
  };
  const groups = Map.groupBy(files.toSorted(), groupOf);
  return [...groups].flatMap(([path, group]) => {
    const isLab = !path.startsWith("tests/unit/");
    const partSeconds = isLab ? SHARED_LAB_PART_SECONDS : UNIT_PART_SECONDS;
    const count = Math.min(group.length, Math.ceil(durationOfAll(group).wall / partSeconds));
    return partition(group, count, (some) => durationOfAll(some).wall).map((piece, at): Part => ({
      name: piece.length === 1 ? piece.join() : count === 1 ? path : `${path} ${at + 1}/${count}`,
      files: piece.toSorted(),
      duration: durationOfAll(piece),
      needs: isLab ? [BUILD, GUESTS] : piece.some((file) => runProgram.has(file)) ? [BUILD] : [],
      isLab,
      ...INSTALLING.test(path) && { exclusive: "installing" },
      ...ALONE.test(path) && { exclusive: "alone" },
    }));
  });
}

/** The steps that these parts need: the executable, and the guests, which a lab cannot download. */
export function stepsFor(parts: readonly Part[], durations: Durations): readonly Part[] {
  return [
    step(BUILD, ["run", "--allow-all", "scripts/build.ts"], durations),
    step(GUESTS, ["run", "--allow-all", "scripts/test/guests.ts"], durations),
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
