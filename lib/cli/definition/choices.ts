// SPDX-License-Identifier: GPL-2.0-or-later
import { WATCHDOG_ACTIONS } from "../../model/guest_watchdog.ts";
import { IO_ERROR_POLICIES } from "../../model/io_error_policy.ts";
import { GUEST_SYSTEMS, NETWORK_BOOTS, type Vmdef } from "../../model/vm.ts";
import { given } from "../../std/given.ts";
import type { Field } from "./field.ts";

type Choice = "on_io_error" | "watchdog" | "os" | "network_boot";

/** The optional fields of a definition that are one of some words. One that has an issue is left out. */
export function readChoices(
  fields: Readonly<Record<Choice, Field | undefined>>,
): Pick<Vmdef, Choice> {
  const policy = readChoice(fields.on_io_error, IO_ERROR_POLICIES);
  const watchdog = readChoice(fields.watchdog, WATCHDOG_ACTIONS);
  const boot = readChoice(fields.network_boot, NETWORK_BOOTS);
  const os = readChoice(fields.os, GUEST_SYSTEMS);
  return given({ on_io_error: policy, watchdog, os, network_boot: boot === "none" ? undefined : boot });
}

/** Reads one of some words. */
export function readChoice<Word extends string>(
  field: Field | undefined,
  words: readonly Word[],
): Word | undefined {
  const text = field?.text();
  const word = words.find((known) => known === text);
  if (text !== undefined && word === undefined) {
    field?.refuse(`must be ${words.slice(0, -1).join(", ")} or ${words.at(-1)}`);
  }
  return word;
}
