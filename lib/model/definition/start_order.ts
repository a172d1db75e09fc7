// SPDX-License-Identifier: GPL-2.0-or-later
import type { CustomField } from "../vm.ts";
import { LEASE_FIELD } from "../lease.ts";

/** The custom fields that say when a VM starts. As custom fields, they move with it through all versions. */
export const START_FIELDS = {
  /** `yes`: it starts when its host has booted. */
  autostart: "virtx.autostart",
  /** VMs with a lower number start earlier, and stop later. Those without one start last. */
  order: "virtx.start-order",
  /** How many seconds it gets to come up before VMs with a higher number start. */
  delay: "virtx.start-delay",
} as const;

export const START_ORDER_MAX = 9_999;
export const START_DELAY_MAX_S = 3_600;

const MOST = { [START_FIELDS.order]: START_ORDER_MAX, [START_FIELDS.delay]: START_DELAY_MAX_S } as Readonly<
  Record<string, number>
>;

/** When a VM starts. */
export interface StartRule {
  readonly autostart: boolean;
  /** Infinity if it has none. */
  readonly order: number;
  readonly delayMs: number;
}

/** The rule in the custom fields of a VM. Values that are not valid count as missing. */
export function startRuleOf(custom: readonly CustomField[]): StartRule {
  const value = (name: string) =>
    custom.find((field) => field.name === name && !startRuleProblem(field))?.value;
  return {
    autostart: value(START_FIELDS.autostart) === "yes",
    order: Number(value(START_FIELDS.order) ?? Infinity),
    delayMs: 1_000 * Number(value(START_FIELDS.delay) ?? 0),
  };
}

/** What is wrong with the value of one of these fields or of LEASE_FIELD, or undefined. */
export function startRuleProblem({ name, value }: CustomField): string | undefined {
  if (name === START_FIELDS.autostart || name === LEASE_FIELD) {
    return ["yes", "no"].includes(value) ? undefined : "must be yes or no";
  }
  if (!Object.hasOwn(MOST, name)) return undefined;
  const isValid = /^\d{1,4}$/.test(value) && Number(value) <= (MOST[name] ?? 0);
  return isValid ? undefined : `must be a whole number from 0 to ${MOST[name]}`;
}

/** The VMs in groups with the same order, in the order in which the groups start. */
export function inStartOrder<Vm>(vms: Iterable<Vm>, ruleOf: (vm: Vm) => StartRule): readonly Vm[][] {
  return [...Map.groupBy(vms, (vm) => ruleOf(vm).order)].toSorted(([a], [b]) => a - b).map(([, group]) =>
    group
  );
}
