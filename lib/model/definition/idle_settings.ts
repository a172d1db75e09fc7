// SPDX-License-Identifier: GPL-2.0-or-later
/** Settings of a VM that are valid, but do not do their job without another one. */
import type { FieldIssue } from "../error.ts";
import { BACKUP_FIELDS, intervalOf } from "../storage/backup.ts";
import type { CustomField, Vmdef } from "../vm.ts";
import { START_FIELDS } from "./start_order.ts";

type Custom = readonly CustomField[];

interface Dependency {
  readonly isUnmet: (custom: Custom) => boolean;
  readonly message: string;
}

function has(custom: Custom, name: string): boolean {
  return custom.some((field) => field.name === name && field.value !== "none");
}

function hasSchedule(custom: Custom): boolean {
  return intervalOf(custom, "every") !== undefined;
}

const DEPENDENCIES: readonly Dependency[] = [{
  // Shutdowns and failovers also follow the order, so whoever has said no to autostart may mean it.
  isUnmet: (custom) => has(custom, START_FIELDS.order) && !has(custom, START_FIELDS.autostart),
  message: "a start order does not make it start when its host boots; for that, also turn on autostart",
}, {
  isUnmet: (custom) => has(custom, START_FIELDS.delay) && !has(custom, START_FIELDS.order),
  message: "the start delay has no effect without a start order: it starts last, so none waits for it",
}, {
  isUnmet: (custom) => has(custom, BACKUP_FIELDS.keep) && !hasSchedule(custom),
  message:
    "the number of backups to keep has no effect without a backup interval; a job has its own retention",
}, {
  isUnmet: (custom) => has(custom, BACKUP_FIELDS.pool) && !hasSchedule(custom),
  message: "the backup pool has no effect without a backup interval; a job has its own pool",
}];

/** Warns of each such setting that a change brings about. Later changes do not repeat it. */
export function idleSettings(def: Pick<Vmdef, "custom">, old?: Pick<Vmdef, "custom">): readonly FieldIssue[] {
  return DEPENDENCIES.filter(({ isUnmet }) => isUnmet(def.custom) && !isUnmet(old?.custom ?? []))
    .map(({ message }) => ({ field: "custom", message }));
}
