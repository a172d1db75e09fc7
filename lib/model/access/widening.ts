// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What a change lets somebody do that they could not do before. Many parts of a scope restrict, so a diff
 * that removes one reads like the opposite of what it does.
 */
import { type Effect, widening } from "../effect.ts";
import { grantedFirewalls } from "./network_grant.ts";
import type { OidcSettings } from "./oidc.ts";
import { type Role, ROLES } from "./principal.ts";
import { LIMITED, scopeText } from "./scope_text.ts";
import { contains } from "./teams.ts";
import type { VmAmounts, VmScope } from "./vm_scope.ts";

/** The rights of a team, token, account, SSO group or paired server. */
export interface Rights {
  readonly role: Role;
  readonly scope?: VmScope | undefined;
}

/**
 * @param holder such as `team:blue`; see Effect
 * @param before undefined for a new holder, which only reports what it gets because something is left out
 * @param after undefined if the holder is deleted
 */
export function widenings(holder: string, before: Rights | undefined, after: Rights | undefined): Effect[] {
  if (after === undefined || before?.role === "admin") return [];
  const right = (kind: string, name = ""): Effect => widening(holder, kind, name);
  const isPromoted = before !== undefined && ROLES.indexOf(after.role) > ROLES.indexOf(before.role);
  const effects = isPromoted ? [right("role", after.role)] : [];
  if (after.role === "admin") return effects;

  const had = before?.scope ?? {};
  const has = after.scope ?? {};
  const selection = { name: has.name, custom: has.custom };
  const selectsMore = !contains({ name: had.name, custom: had.custom }, has);
  if (had.hosts && !contains({ hosts: had.hosts }, has)) {
    effects.push(right(has.hosts ? "more-hosts" : "hosts"));
  }
  if (had.private && !has.private) effects.push(right("view"));
  if (after.role === "viewer") {
    return had.private && has.private && selectsMore
      ? [...effects, right("view", scopeText(selection))]
      : effects;
  }
  if (before?.role !== "operator") {
    if (after.scope === undefined) return [...effects, right("vms")];
    return has.networks ? effects : [...effects, right("network")];
  }

  if (selectsMore) effects.push(right("vms", scopeText(selection)));
  for (const what of Object.keys(LIMITED) as (keyof VmAmounts)[]) {
    const limit = has.limits?.[what];
    if ((limit ?? Infinity) > (had.limits?.[what] ?? Infinity)) {
      effects.push(right(`${what}-quota`, `${limit ?? ""}`));
    }
  }
  if (has.file_restore && !had.file_restore && before.scope) effects.push(right("file-restore"));
  // Without a list, a scope has every bridge, but no managed network.
  const isNewNetwork = (grant: string): boolean =>
    had.networks ? !had.networks.includes(grant) : before.scope !== undefined && !grant.includes("=");
  const networks = has.networks?.filter(isNewNetwork) ?? (had.networks ? [""] : []);
  const hadFirewalls = grantedFirewalls(had);
  const firewalls = hadFirewalls &&
    (grantedFirewalls(has)?.filter((one) => !hadFirewalls.includes(one)) ?? [""]);
  return [
    ...effects,
    ...networks.map((name) => right("network", name)),
    ...firewalls?.map((name) => right("firewall-group", name)) ?? [],
  ];
}

/** The widenings of an edit of a token or an account, for its GuardedKind. */
export function holderWidenings(kind: string): (before: unknown, after: unknown) => readonly Effect[] {
  return (before, after) => {
    const holder = after as Rights & { readonly name: string } | undefined;
    return widenings(`${kind}:${holder?.name}`, before as Rights | undefined, holder);
  };
}

/** A team's rights are those of its operators. */
export function teamWidenings(before: unknown, after: unknown): readonly Effect[] {
  const asOperator = (team: unknown): unknown => team && { ...team, role: "operator" };
  return holderWidenings("team")(asOperator(before), asOperator(after));
}

/** Each value of the claim that gives a role counts as an SSO group. */
export function ssoWidenings(before: unknown, after: unknown): readonly Effect[] {
  const had = ssoRights(before as OidcSettings | undefined);
  return [...ssoRights(after as OidcSettings | undefined)].flatMap(([name, rights]) => {
    const holder = `group:${name}`;
    const isNewAdmin = rights.role === "admin" && !had.has(name);
    return isNewAdmin ? widening(holder, "role", "admin") : widenings(holder, had.get(name), rights);
  });
}

/** The highest role wins, and at the same role the one without a scope. */
function ssoRights(settings: OidcSettings | undefined): ReadonlyMap<string, Rights> {
  const rights = new Map<string, Rights>();
  for (const role of ROLES) {
    for (const group of settings?.groups ?? []) if (group.role === role) rights.set(group.name, group);
    for (const name of settings?.roles[role] ?? []) rights.set(name, { role });
  }
  return rights;
}
