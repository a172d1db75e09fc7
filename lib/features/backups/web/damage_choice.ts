// SPDX-License-Identifier: GPL-2.0-or-later
/** What a restore does about damage: it leaves those disks out, or salvages them. */
import type { Backup } from "../../../model/api.gen.ts";
import { fileName } from "../../../model/definition/new_paths.ts";
import { diskProblems } from "../../../model/storage/backup_verdict.ts";
import { flags } from "../../../page/parts/flags.ts";
import type { FieldSpec, Values } from "../../../page/parts/form_field.tsx";
import type { DiskChoice } from "../model/restore/plan.ts";

/** It is there for every backup, since a restore may be the first to find the damage. */
export function salvageField(backup: Backup): FieldSpec<Values> & { readonly key: "salvage" } {
  const others = damagePlan(backup, false).body.exclude?.map(fileName).join(", ");
  return {
    key: "salvage",
    label: "Salvage what is damaged",
    hint: `What is lost becomes zeros, and is listed afterwards.${
      others ? ` Otherwise the restore leaves out ${others}.` : ""
    }`,
    isAdvanced: backup.flaw === "",
  };
}

export function damagePlan(
  backup: Backup,
  salvage: boolean,
): { readonly body: Pick<DiskChoice, "exclude" | "salvage">; readonly words: readonly string[] } {
  const exclude = [...diskProblems(backup).keys()];
  // If no disk is intact, the host's refusal says so, and names the salvage.
  const hasBoth = exclude.length > 0 && exclude.length < backup.disks.length;
  const body = salvage ? { salvage } : hasBoth ? { exclude } : {};
  return { body, words: flags(body) };
}
