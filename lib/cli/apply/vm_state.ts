// SPDX-License-Identifier: GPL-2.0-or-later
/** What a file says of a VM beside its definition: its run state, HA, and its first host. */
import type { HaPolicy } from "../../model/api.gen.ts";
import type { DesiredState } from "../../model/cluster/desired_state.ts";
import { DEFAULT_OWNER_POLICY as USUAL, HA_CLASSES, HA_NUMBER_MAX } from "../../model/cluster/ha.ts";
import type { Issues } from "../../model/rules.ts";
import { readChoice } from "../definition/choices.ts";
import { Field } from "../definition/field.ts";
import type { Fields } from "./kind.ts";

/** Undefined fields are left as they are. */
export interface VmState {
  readonly state: DesiredState | undefined;
  readonly ha: HaPolicy | false | undefined;
  readonly host: string | undefined;
}

const HA_KEYS = {
  class: [],
  priority: [],
  order: [],
  max_restarts: ["maxrestarts"],
  max_host_losses: ["maxhostlosses"],
  accept_no_watchdog: ["nowatchdog"],
} as const;

export function readVmState(fields: Fields, issues: Issues): VmState {
  const get = (key: string): Field | undefined =>
    fields[key] === undefined || fields[key] === null ? undefined : new Field(issues, key, fields[key]);
  const ha = get("ha");
  return {
    state: readChoice(get("state"), ["running", "stopped"]),
    ha: ha && ha.value !== false && readPolicy(ha),
    host: get("host")?.text(),
  };
}

function readPolicy(field: Field): HaPolicy {
  const table = field.value === true ? undefined : field.table(HA_KEYS, "true, false or a table");
  const count = (key: keyof typeof HA_KEYS, usual: number, min = 0): number => {
    const value = table?.get(key)?.count() ?? usual;
    if (value < min || value > HA_NUMBER_MAX) {
      table?.get(key)?.refuse(`must be from ${min} to ${HA_NUMBER_MAX}`);
    }
    return value;
  };
  return {
    class: readChoice(table?.get("class"), HA_CLASSES) ?? USUAL.class,
    priority: count("priority", USUAL.priority),
    order: count("order", USUAL.order),
    maxrestarts: count("max_restarts", USUAL.maxRestarts),
    maxhostlosses: count("max_host_losses", USUAL.maxHostLosses, 1),
    nowatchdog: table?.get("accept_no_watchdog")?.flag() ?? USUAL.acceptsNoWatchdog,
  };
}

export function policyFields({ maxrestarts, maxhostlosses, nowatchdog, ...same }: HaPolicy): Fields {
  return {
    ...same,
    max_restarts: maxrestarts,
    max_host_losses: maxhostlosses,
    accept_no_watchdog: nowatchdog,
  };
}
