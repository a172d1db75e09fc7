// SPDX-License-Identifier: GPL-2.0-or-later
/** What administrators do with teams. The changes need a CA holder, and throw as SharedList.change. */
import type { AccessControl } from "../../../access/access_control.ts";
import { withSnapshotQuotas } from "../../../access/disk_quotas.ts";
import type { AccessList, StoredTeam } from "../../../access/signed_list.ts";
import { teamCalled, withTeam } from "../../../access/team_members.ts";
import { newTokenId } from "../../../access/token.ts";
import { logFailure } from "../../../diagnostics/defect.ts";
import type { Logger } from "../../../diagnostics/log.ts";
import { TEAMS } from "../../../model/access/kinds.ts";
import { storedScope } from "../../../model/access/scope_defaults.ts";
import type { Team, TeamMember } from "../../../model/api.gen.ts";
import { guardedEdit, type Mode, type SetMode } from "../../../model/dry_run.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import type { CustomField } from "../../../model/vm.ts";
import type { ClusterObjects } from "../../../registry/cluster_objects.ts";
import { byName } from "../../../std/by_name.ts";
import type { Clock } from "../../../std/clock.ts";
import { isSameData } from "../../../std/json.ts";
import { listed } from "../../../std/listed.ts";
import { withTeamTag } from "../model/hand_over.ts";
import type { ClaimList } from "../schema/claims.ts";
import type { TeamOptions } from "../schema/teams.ts";
import type { Leftovers } from "./leftovers.ts";

/** Every host reads the access list all the time, so it is kept small. */
const TEAMS_MAX = 200;

export interface TeamsOptions {
  readonly access: Pick<AccessControl, "list">;
  readonly lists: Pick<ClusterObjects<ClaimList | undefined>, "change">;
  readonly leftovers: Leftovers;
  readonly clock: Clock;
  readonly log: Logger;
}

export class Teams {
  readonly #o: TeamsOptions;

  constructor(options: TeamsOptions) {
    this.#o = options;
  }

  get all(): readonly Team[] {
    const list = this.#o.access.list.current;
    return (list.teams ?? []).toSorted(byName).map((team) => ({
      ...team,
      members: this.#members(list, team),
    }));
  }

  has(name: string): boolean {
    return this.#o.access.list.current.teams?.some((team) => team.name === name) ?? false;
  }

  /** @throws VirtxError no_such_team */
  get(name: string): { readonly stored: StoredTeam; readonly team: Team } {
    const list = this.#o.access.list.current;
    try {
      const stored = teamCalled(list, name);
      return { stored, team: { ...stored, members: this.#members(list, stored) } };
    } catch (error) {
      throw VirtxError.wrap(error, `Cannot read team "${name}"`);
    }
  }

  /** Creates or changes a team. @throws VirtxError already_exists, conflict */
  async set(name: string, options: TeamOptions, by: string, mode: SetMode): Promise<void> {
    const fresh = { id: newTokenId(), name, created: this.#o.clock(), by };
    const scopeAfter = (before: StoredTeam | undefined) =>
      withTeamTag(
        name,
        storedScope(options.scope ?? {}, "operator", options.reset_scope ? undefined : before?.scope),
      );
    const present = this.#o.access.list.current.teams?.find((team) => team.name === name);
    const { custom: tag } = scopeAfter(present);
    const isTaken = this.#o.access.list.current.teams?.some(({ scope }) => isSameData(scope.custom, tag));
    if (tag && !isTaken && !options.adopt) await this.#requireUnused(name, tag);
    await this.#o.access.list.change(`Cannot save team "${name}"`, (list) => {
      const { teams = [] } = list;
      const before = teams.find((team) => team.name === name);
      if (before && mode.mustBeNew) throw new VirtxError("already_exists", "it already exists");
      if (!before && teams.length >= TEAMS_MAX) {
        throw new VirtxError("conflict", `there are already ${TEAMS_MAX} teams`);
      }
      const scope = scopeAfter(before);
      const rival = teams.find((team) => team !== before && isSameData(team.scope.custom, scope.custom));
      if (rival) throw new VirtxError("conflict", `team "${rival.name}" already has that tag`);
      const team = guardedEdit(mode, TEAMS.name, before, () => ({ ...before ?? fresh, scope }));
      return withSnapshotQuotas(list, withTeam(list, team));
    }, mode);
  }

  /** Its expired tokens go with it. @throws VirtxError no_such_team, conflict */
  async delete(name: string, mode: Mode): Promise<void> {
    const { access, lists, log } = this.#o;
    let id = "";
    await access.list.change(`Cannot delete team "${name}"`, (list) => {
      const team = teamCalled(list, name);
      const members = this.#members(list, team).map(({ kind, name }) => `${kind} "${name}"`);
      if (members.length > 0) {
        throw new VirtxError("conflict", `first remove its members: ${listed(members)}`);
      }
      guardedEdit(mode, TEAMS.name, team, () => undefined);
      id = team.id;
      const teams = list.teams?.filter((other) => other !== team);
      const tokens = list.tokens.filter((token) => token.team !== name);
      return withSnapshotQuotas(list, { ...list, teams, tokens });
    }, mode);
    if (mode.isDryRun) return;
    await lists.change(id, () => undefined)
      .catch((error) => logFailure(log, "warn", "cannot delete the record of a team's quota", error));
  }

  /** Nothing tells what a deleted team has left from what was tagged for a new one, so both are refused. */
  async #requireUnused(name: string, tag: CustomField): Promise<void> {
    const carriers = await this.#o.leftovers(tag);
    if (carriers.length === 0) return;
    throw new VirtxError(
      "conflict",
      msg`Cannot save team "${name}": it would get the VMs, backups or trash that already have its tag
        (${listed(carriers)}); choose another name, or pass --adopt`,
    );
  }

  #members({ tokens, oidc }: AccessList, { name: team }: StoredTeam): readonly TeamMember[] {
    const now = this.#o.clock();
    return [
      ...tokens.filter((token) => token.team === team && now < token.expires)
        .map(({ name, role, account }): TeamMember => ({ kind: account ? "user" : "token", name, role })),
      ...(oidc?.groups ?? []).filter((group) => group.team === team)
        .map(({ name, role }): TeamMember => ({ kind: "group", name, role })),
    ].sort(byName);
  }
}
