// SPDX-License-Identifier: GPL-2.0-or-later
import type { CustomField } from "./vm.ts";

/**
 * The rules of a VM are custom fields with these names. Every version of virtxd, and the prototype, keeps
 * custom fields and gossips them, so each host knows the rules of all VMs without asking. Each value is a
 * list of labels, separated by commas.
 */
export const RULE_FIELDS = {
  /** Groups whose VMs must be on one host. */
  affinity: "virtx.affinity",
  /** Groups whose VMs must be on different hosts. */
  antiAffinity: "virtx.anti-affinity",
  /** The same two, as far as they can be kept. */
  softAffinity: "virtx.soft-affinity",
  softAntiAffinity: "virtx.soft-anti-affinity",
  /** Groups whose VMs should be spread evenly over the failure domains. */
  spread: "virtx.spread",
  /** Tags that the VM's host must have. */
  hostTags: "virtx.host-tags",
} as const;

/** Where a VM may run: the labels of each rule in {@link RULE_FIELDS}. */
export type PlacementRules = { readonly [Rule in keyof typeof RULE_FIELDS]: readonly string[] };

/** The rules of a VM that may run anywhere. */
export const NO_RULES: PlacementRules = {
  affinity: [],
  antiAffinity: [],
  softAffinity: [],
  softAntiAffinity: [],
  spread: [],
  hostTags: [],
};

/** The name of a group, a tag or a failure domain. */
export const LABEL = /^[A-Za-z0-9][\w.-]{0,62}$/;
export const LABEL_RULE =
  'must be 1 to 63 letters, digits, ".", "_" or "-", and begin with a letter or a digit';

/** The rules in the custom fields of a VM. Returns {@link NO_RULES} itself if there are none. */
export function rulesOf(custom: readonly CustomField[]): PlacementRules {
  let rules = NO_RULES;
  for (const { name, value } of custom) {
    const rule = Object.entries(RULE_FIELDS).find(([, field]) => field === name)?.[0];
    if (rule !== undefined) rules = { ...rules, [rule]: labelsIn(value) };
  }
  return rules;
}

/** The distinct labels in a list that is separated by commas. */
export function labelsIn(list: string): string[] {
  return [...new Set(list.split(",").map((label) => label.trim()).filter((label) => label !== ""))];
}
