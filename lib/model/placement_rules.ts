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

const RULES_BY_FIELD = new Map<string, string>(
  Object.entries(RULE_FIELDS).map(([rule, field]) => [field, rule]),
);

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
    const rule = RULES_BY_FIELD.get(name);
    if (rule !== undefined) rules = { ...rules, [rule]: labelsIn(value) };
  }
  return rules;
}

/** The distinct labels in a list that is separated by commas. */
export function labelsIn(list: string): string[] {
  return [...new Set(list.split(",").map((label) => label.trim()).filter((label) => label !== ""))];
}

/** The custom field that says what a drain may do with a VM, as a list of {@link DRAIN_POLICIES}. */
export const DRAIN_FIELD = "virtx.drain";

/**
 * - `postcopy`: let it run on the target before all its memory is there. It is lost if either host fails
 * then.
 * - `restart`: if it cannot migrate live, shut it down and start it on another host.
 * - `shutdown`: the same, and if no host can take it, leave it off until its host is resumed.
 * - `keep-running`: never shut it down, whatever the drain allows.
 */
export const DRAIN_POLICIES = ["postcopy", "restart", "shutdown", "keep-running"] as const;
export type DrainPolicy = (typeof DRAIN_POLICIES)[number];

/** What a drain may do with a VM. Words of later versions are left out. */
export function drainPolicyOf(custom: readonly CustomField[]): readonly DrainPolicy[] {
  const words = labelsIn(custom.find(({ name }) => name === DRAIN_FIELD)?.value ?? "");
  return DRAIN_POLICIES.filter((policy) => words.includes(policy));
}

/** What is wrong with the value of a custom field that is a rule, or undefined. */
export function ruleProblem({ name, value }: CustomField): string | undefined {
  const labels = labelsIn(value);
  if (name === DRAIN_FIELD) {
    const isKnown = drainPolicyOf([{ name, value }]).length === labels.length;
    return isKnown ? undefined : `must be one or more of ${DRAIN_POLICIES.join(", ")}, separated by commas`;
  }
  if (!RULES_BY_FIELD.has(name) || labels.every((label) => LABEL.test(label))) return undefined;
  return `must be names that are separated by commas; each ${LABEL_RULE}`;
}
