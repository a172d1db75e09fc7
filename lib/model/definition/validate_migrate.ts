// SPDX-License-Identifier: GPL-2.0-or-later
import { MigrationType } from "../enums.ts";
import type { FieldIssue } from "../error.ts";
import { duplicates, Issues } from "../rules.ts";
import type { VmMigrateOptions } from "../vm.ts";

/** Checks the fields of a migration request against each other. */
export function validateMigrateOptions(options: VmMigrateOptions): readonly FieldIssue[] {
  const issues = new Issues();
  const { convergence, connections } = options;
  issues.check(duplicates(convergence).length === 0, "convergence", "must name each measure once");
  // QEMU 7.2 accepts both, but then QEMU on the target crashes, and the guest with it.
  issues.check(
    connections === 0 || !convergence.includes("postcopy"),
    "connections",
    "must be 0 if post-copy is allowed",
  );
  // If post-copy fails, the latest data is in a copy that no guest has any more.
  issues.check(
    !options.copy_disks || !convergence.includes("postcopy"),
    "copy_disks",
    "must be false if post-copy is allowed",
  );
  if (options.migration_type === MigrationType.cold) {
    for (const field of ["deadline", "bandwidth", "connections"] as const) {
      const isUsed = field === "bandwidth" && options.copy_disks === true;
      issues.check(
        isUsed || options[field] === 0,
        field,
        "must be 0 for a cold migration, which sends no memory",
      );
    }
  }
  return issues.found;
}
