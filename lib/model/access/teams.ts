// SPDX-License-Identifier: GPL-2.0-or-later
/** Which team owns a VM, and so the disks that it leaves. A team is written as its tag: `team=blue`. */
import type { CustomField } from "../vm.ts";
import type { User } from "./principal.ts";
import { isInScope, matchesPattern, type Scoped, type VmScope } from "./vm_scope.ts";

/** The manual's tag for teams. It counts also while no token selects by it. */
const TEAM_TAG = "team";

/** Those of a VM's tags that say who owns it: the ones by whose names scopes select. */
export function teamsOf(
  custom: readonly CustomField[],
  scopes: readonly (VmScope | undefined)[],
): readonly string[] {
  const names = teamTagNames(scopes);
  return custom.filter(({ name }) => names.has(name)).map(({ name, value }) => `${name}=${value}`);
}

/** A VM's earlier tags, in which those that say who owns it are replaced by its present ones. */
export function withTeamsOf(
  earlier: readonly CustomField[],
  present: readonly CustomField[],
  scopes: readonly (VmScope | undefined)[],
): readonly CustomField[] {
  const names = teamTagNames(scopes);
  const teams = present.filter(({ name }) => names.has(name));
  return [
    ...earlier.flatMap((tag) => names.has(tag.name) ? teams.filter(({ name }) => name === tag.name) : [tag]),
    ...teams.filter((tag) => earlier.every(({ name }) => name !== tag.name)),
  ];
}

function teamTagNames(scopes: readonly (VmScope | undefined)[]): ReadonlySet<string> {
  return new Set([TEAM_TAG, ...scopes.flatMap((scope) => scope?.custom?.name ?? [])]);
}

/**
 * The scope of another team that a change would push a VM into. Besides teams, that protects the operators
 * with a quota or a private scope. Other scopes only delegate, and may overlap.
 * @param own the scope of the user who makes the change
 * @param before undefined for a new VM
 */
export function scopePushedInto(
  holders: readonly Pick<User, "role" | "scope" | "team">[],
  own: VmScope,
  before: Scoped | undefined,
  after: Scoped,
): VmScope | undefined {
  for (const { role, team, scope } of holders) {
    if (scope === undefined || role === "viewer" || !(team || scope.limits || scope.private)) continue;
    // A migration could bring the VM to its hosts later.
    const anywhere = { name: scope.name, custom: scope.custom };
    if (!isInScope(after, anywhere) || before && isInScope(before, anywhere)) continue;
    // An administrator has nested these scopes, so the VMs of one are the other's anyway.
    if (!contains(anywhere, own) && !contains(own, scope)) return scope;
  }
  return undefined;
}

/** Whether a scope selects all VMs that another can ever select. */
export function contains(outer: VmScope, inner: VmScope): boolean {
  const { name, custom, hosts } = outer;
  // A pattern that matches the text of another one, stars included, matches all that the other does.
  return (name === undefined || matchesPattern(inner.name ?? "*", name)) &&
    (custom === undefined || custom.name === inner.custom?.name && custom.value === inner.custom.value) &&
    (hosts === undefined || inner.hosts?.every((host) => hosts.includes(host)) === true);
}

/** Whether data would pass from one team to another. Merely gaining or losing a tag does not count. */
export function isAnotherTeam(owner: readonly string[], heir: readonly string[]): boolean {
  return owner.some((team) => !heir.includes(team)) && heir.some((team) => !owner.includes(team));
}
