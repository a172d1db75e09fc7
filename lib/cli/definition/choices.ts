// SPDX-License-Identifier: GPL-2.0-or-later
import { WATCHDOG_ACTIONS } from "../../model/guest_watchdog.ts";
import { IO_ERROR_POLICIES } from "../../model/io_error_policy.ts";
import type { Vmdef } from "../../model/vm.ts";
import type { Field } from "./field.ts";

/** The optional fields of a definition that are one of some words. One that has an issue is left out. */
export function readChoices(
  fields: Readonly<Record<"on_io_error" | "watchdog", Field | undefined>>,
): Pick<Vmdef, "on_io_error" | "watchdog"> {
  const policy = readChoice(fields.on_io_error, IO_ERROR_POLICIES);
  const watchdog = readChoice(fields.watchdog, WATCHDOG_ACTIONS);
  return { ...policy && { on_io_error: policy }, ...watchdog && { watchdog } };
}

function readChoice<Word extends string>(field: Field | undefined, words: readonly Word[]): Word | undefined {
  const given = field?.text();
  const word = words.find((known) => known === given);
  if (given !== undefined && word === undefined) {
    field?.refuse(`must be ${words.slice(0, -1).join(", ")} or ${words.at(-1)}`);
  }
  return word;
}
