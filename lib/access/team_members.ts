// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Tokens, accounts and SSO groups can be members of a team. Each has a copy of the team's scope, which one
 * change of the access list keeps equal.
 */
import type { User } from "../model/access/principal.ts";
import type { VmScope } from "../model/access/vm_scope.ts";
import { VirtxError } from "../model/error.ts";
import { mention, msg } from "../model/message.ts";
import type { AccessList, StoredTeam } from "./signed_list.ts";
import { userNameOf } from "./token.ts";

type WithTeams = Pick<AccessList, "teams">;

interface Member {
  readonly team?: string | undefined;
  readonly scope?: VmScope | undefined;
}

/** @throws VirtxError no_such_team */
export function teamCalled({ teams = [] }: WithTeams, name: string): StoredTeam {
  const team = teams.find((one) => one.name === name);
  if (team) return team;
  throw new VirtxError("no_such_team", msg`there is no team "${mention.value(name)}"`);
}

/** Gives a member the scope of its team. Others stay as they are. @throws VirtxError no_such_team */
export function withTeamScope<Holder extends Member>(list: WithTeams, holder: Holder): Holder {
  return holder.team === undefined ? holder : { ...holder, scope: teamCalled(list, holder.team).scope };
}

/** Adds or replaces a team, and passes its scope on to its members. */
export function withTeam(list: AccessList, team: StoredTeam): AccessList {
  const follow = <Holder extends Member>(holder: Holder): Holder =>
    holder.team === team.name ? { ...holder, scope: team.scope } : holder;
  return {
    ...list,
    teams: [...list.teams?.filter(({ name }) => name !== team.name) ?? [], team],
    tokens: list.tokens.map(follow),
    oidc: list.oidc?.groups ? { ...list.oidc, groups: list.oidc.groups.map(follow) } : list.oidc,
  };
}

/** The recorded owner of a team's images and uploads. No user's name has a space. */
function ownerNameOf({ id, name }: StoredTeam): string {
  return `team ${name}#${id}`;
}

/** The owners whose images and uploads a user has. New ones get the first. */
export type Owners = readonly [string, ...string[]];

export type OwnersOf = (user: Pick<User, "name" | "team">) => Owners;

/** A team has its own files, and those that its members had before they joined. */
export function ownersOf(
  list: Pick<AccessList, "teams" | "tokens">,
  user: Pick<User, "name" | "team">,
): Owners {
  const team = list.teams?.find(({ name }) => name === user.team);
  if (team === undefined) return [user.name];
  const members = list.tokens.filter((token) => token.team === team.name).map(userNameOf);
  return [ownerNameOf(team), ...new Set([user.name, ...members].filter((name) => name !== ""))];
}
