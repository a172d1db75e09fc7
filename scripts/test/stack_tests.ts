// SPDX-License-Identifier: GPL-2.0-or-later
/** What `deno task test stacks` runs on each stack, and how a part gets there. */
import { ROOT } from "../paths.ts";
import type { Stack } from "../stack/stacks.ts";
import { durationOf, type Durations } from "./durations.ts";
import type { Part } from "./parts.ts";

/** The tests that depend the most on what QEMU and libvirt do. A unit test keeps them to about 15 minutes. */
export const STACK_TESTS: readonly string[] = [
  "lab/data_model",
  "lab/disk_copies",
  "lab/domain_edit",
  "lab/domain_xml",
  "lab/drain",
  "lab/features/adoption/running_guest",
  "lab/features/backups/backups",
  "lab/features/cluster_test/single_host",
  "lab/features/ha/ha",
  "lab/features/imports/live_import",
  "lab/features/replication/replication",
  "lab/features/snapshot_jobs/snapshot_jobs",
  "lab/firmware_forms",
  "lab/freeze",
  "lab/hardware",
  "lab/import",
  "lab/io_error",
  "lab/iscsi",
  "lab/leases",
  "lab/live_edit",
  "lab/migration",
  "lab/migration_bitmaps",
  "lab/migration_state",
  "lab/migration_variables",
  "lab/qcow2_version2",
  "lab/snapshots",
  "lab/tls_migration",
  "lab/untested_qemu",
  "lab/writing_guest",
  "long/features/backups/live_restore",
  "long/layered_disks",
  "long/live_clone",
  "long/migration_blockers",
  "long/trimming_guest",
].map((name) => `tests/${name}_test.ts`);

/** The tests that only the modular stack can run. */
export const MODULAR_TESTS = "tests/modular";

export function needsModularStack(file: string): boolean {
  return file.startsWith(`${MODULAR_TESTS}/`);
}

export function runsOn(file: string, stack: Stack): boolean {
  return stack.isModular === true || !needsModularStack(file);
}

/** The step that builds a stack's root if it has to, and reports on its QEMU and libvirt. */
export function surveyStep({ name: stack }: Stack, durations: Durations): Part {
  const survey = ["deno", "run", "--allow-all", "scripts/stack/survey.ts", stack];
  return {
    name: surveyName(stack),
    files: [],
    command: ["run", "--allow-all", "scripts/stack.ts", stack, ...survey],
    duration: durationOf("survey", durations),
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
