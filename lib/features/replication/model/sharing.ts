// SPDX-License-Identifier: GPL-2.0-or-later
/** Visitors are the users of a remote with which this cluster is shared. Each gets a token here. */
import { type Role, ROLES } from "../../../model/access/principal.ts";

/** As long as a browser's session. */
export const VISIT_MS = 12 * 3_600_000;
/** A visit's token lasts this long, and is renewed while its home confirms the login. */
export const LEASE_MS = 15 * 60_000;
/** Each renewal rewrites the access list, so it waits until only this much is left. */
const RENEW_BELOW_MS = 10 * 60_000;
/** Of one remote, so that it cannot use up the cluster's tokens. */
export const VISITORS_MAX = 100;
export const OVERVIEW_VMS_MAX = 10_000;
export const OVERVIEW_PROBLEMS_MAX = 200;

const NAME_PART_MAX = 28;

export function lesserRole(one: Role, other: Role): Role {
  return ROLES.indexOf(one) <= ROLES.indexOf(other) ? one : other;
}

/** Such as ann@berlin-3f9a1c. The suffix keeps a later namesake from owning anything of this one. */
export function visitorName(person: string, remote: string, suffix: string): string {
  const own = person.replace(/[^\w.@-]/g, "_").replace(/^[^A-Za-z0-9]+/, "") || "user";
  return `${own.slice(0, NAME_PART_MAX)}@${remote.slice(0, NAME_PART_MAX)}-${suffix}`;
}

/** Whether a name has the form of {@link visitorName}. Its token may be long gone. */
export function isVisitorName(name: string): boolean {
  return /^[\w.@-]+@[\w.-]+-[0-9a-f]{6}$/.test(name);
}

/** What a login allows at remotes now: a role, nothing, or its home cannot tell. */
export type HomeVerdict = Role | "ended" | "unknown";

/** When a visit's token is to expire, given the word of its home. Undefined if it has to end now. */
export function nextExpiry(
  { role, created, expires }: { readonly role: Role; readonly created: number; readonly expires: number },
  verdict: HomeVerdict,
  now: number,
): number | undefined {
  const latest = Math.min(now + LEASE_MS, created + VISIT_MS);
  if (verdict === "unknown") return expires;
  if (verdict === "ended" || lesserRole(role, verdict) !== role) return undefined;
  return expires - now < RENEW_BELOW_MS ? latest : expires;
}
