// SPDX-License-Identifier: GPL-2.0-or-later
import { listed } from "../../std/listed.ts";

/** One line per distinct warning, after the names of its VMs. Empty warnings are left out. */
export function groupedWarnings(
  warnings: readonly { readonly name: string; readonly warning: string | undefined }[],
): readonly string[] {
  return [...Map.groupBy(warnings, ({ warning }) => warning)].flatMap(([warning, vms]) =>
    warning ? `${listed(vms.map(({ name }) => name))}: ${warning}` : []
  );
}
