// SPDX-License-Identifier: GPL-2.0-or-later
/** What `deno task test stacks` runs on each stack, and how a part gets there. */
import { ROOT } from "../paths.ts";
import type { Stack } from "../stack/stacks.ts";
import { durationOf, type Durations, entryName } from "./durations.ts";
import type { Part } from "./parts.ts";

/** The guests whose every write is checked. Each QEMU runs them. */
const GUEST_TESTS: readonly string[] = ["lab/trimming_guest", "lab/writing_guest"];

/** The modular stack has the very QEMU of Debian 13, and only another libvirt around it. */
const MODULAR_GUEST_TESTS: readonly string[] = ["lab/writing_guest"];

/** The other tests in which a guest's data or its lease depends on what QEMU and libvirt do. */
const ENGINE_TESTS: readonly string[] = [
  "lab/features/adoption/running_guest",
  "lab/features/backups/backups",
  "lab/features/imports/live_import",
  "lab/features/replication/replication",
  "lab/freeze",
  "lab/io_error",
  "lab/iscsi",
  "lab/leases",
  "lab/migration_bitmaps",
  "lab/migration_state",
  "lab/migration_variables",
  "lab/qcow2_version2",
  "lab/snapshots",
  "lab/untested_qemu",
];

/** The tests of what libvirt accepts. CI runs them on the oldest libvirt, and one stack on the newest. */
const DEFINITION_TESTS: readonly string[] = [
  "lab/domain_edit",
  "lab/domain_xml",
  "lab/firmware_forms",
  "lab/hardware",
  "lab/import",
  "lab/live_edit",
  "lab/tls_migration",
  "long/migration_blockers",
];

/** The tests that only the modular stack can run. */
const MODULAR_TESTS = "tests/modular";

/** The files and directories that a stack runs before a release. */
export function stackTests(stack: Stack): readonly string[] {
  const names = [
    ...stack.isModular ? MODULAR_GUEST_TESTS : GUEST_TESTS,
    ...stack.runsEngineTests ? ENGINE_TESTS : [],
    ...stack.isNewest ? DEFINITION_TESTS : [],
  ];
  return [...names.map((name) => `tests/${name}_test.ts`), ...stack.isModular ? [MODULAR_TESTS] : []];
}

/** The durations that these files have on a stack, by their paths. */
export function durationsOn({ name }: Stack, files: readonly string[], durations: Durations): Durations {
  return new Map(files.map((file) => [file, durationOf(entryName(file, name), durations)]));
}

export function runsOn(file: string, stack: Stack): boolean {
  return stack.isModular === true || !file.startsWith(`${MODULAR_TESTS}/`);
}

/** The step that builds a stack's root if it has to, and reports on its QEMU and libvirt. */
export function surveyStep({ name: stack }: Stack, durations: Durations): Part {
  const survey = ["deno", "run", "--allow-all", "scripts/stack/survey.ts", stack];
  return {
    name: surveyName(stack),
    files: [],
    command: ["run", "--allow-all", "scripts/stack.ts", stack, ...survey],
    duration: durationOf(surveyName(stack), durations),
    needs: [],
    isLab: false,
    stack,
  };
}

/** Returns a part that runs the same tests on a stack. */
export function onStack(part: Part, { name: stack }: Stack): Part {
  return { ...part, name: `${stack}: ${part.name}`, needs: [...part.needs, surveyName(stack)], stack };
}

/**
 * Returns what goes before a command to run it as root on a stack, where it can write to a directory of
 * ours.
 */
export function stackPrefix(stack: string, directory: string): readonly string[] {
  return [Deno.execPath(), "run", "--allow-all", `${ROOT}/scripts/stack.ts`, "--share", directory, stack];
}

function surveyName(stack: string): string {
  return `${stack}: survey`;
}
