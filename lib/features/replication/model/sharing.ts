// SPDX-License-Identifier: GPL-2.0-or-later
/** Visitors are the users of a remote with which this cluster is shared. Each gets a token here. */
import { type Role, ROLES } from "../../../model/access/principal.ts";

/** As long as a browser's session. */
export const VISIT_MS = 12 * 3_600_000;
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

/** What a visitor's token has as its creator. No user has such a name. */
export function creatorFor({ name, id }: { readonly name: string; readonly id: string }): string {
  return `remote ${name} ${id}`;
}

/** The ID of the remote, if this is the token of a visitor. */
export function homeOf({ by }: { readonly by: string }): string | undefined {
  return /^remote \S+ ([0-9a-f-]{36})$/.exec(by)?.[1];
}
