// SPDX-License-Identifier: GPL-2.0-or-later
import { IF_NONE_MATCH } from "../../../api/pipeline/if_match.ts";
import { addObjectChange, ETAG, tagged } from "../../../api/pipeline/object_change.ts";
import type { RouteContext } from "../../../api/route_context.ts";
import { invalidRequest } from "../../../http/body.ts";
import { respondJson } from "../../../http/respond.ts";
import { TEAMS } from "../../../model/access/kinds.ts";
import { TeamName } from "../../../wire/tokens.ts";
import {
  HandOverOptionsSchema,
  HandOverPlanSchema,
  TeamListSchema,
  TeamOptionsSchema,
  TeamSchema,
} from "../schema/teams.ts";
import { planHandOver } from "../server/hand_over_plan.ts";
import type { Teams } from "../server/teams.ts";

const FAILURES = ["conflict", "unimplemented", "storage", "unavailable", "timeout"] as const;

/** Operations with which administrators manage teams. Members join by their own routes. */
export function addTeamOperations(api: RouteContext, teams: () => Teams): void {
  const { endpoints, signer, catchUp, grants } = api;
  const common = { access: "admin", tag: "Tokens", path: "/teams/{name}" } as const;
  const change = { ...common, kind: TEAMS, at: signer, catchUp } as const;

  endpoints.add({
    ...common,
    id: "TeamList",
    method: "get",
    path: "/teams",
    summary: "List the teams",
    answers: { 200: { description: "The teams by name, with their members", schema: TeamListSchema } },
    failures: ["unimplemented"],
  }, () => respondJson(200, { items: teams().all }));

  endpoints.add({
    ...common,
    id: "TeamGet",
    method: "get",
    summary: "Get a team",
    answers: { 200: { description: "The team, with its members", schema: TeamSchema, headers: ETAG } },
    failures: ["not_found", "unimplemented"],
  }, ({ name }) => {
    const { stored, team } = teams().get(name);
    return tagged(stored, team);
  });

  endpoints.add({
    ...common,
    id: "TeamHandOverPlan",
    method: "post",
    path: "/teams/{name}/plan",
    summary: "Find out what handing VMs to a team would mean",
    description: "It warns of what cannot follow them, and if they exceed its quota together with their " +
      "snapshots, backups and detached disks. " +
      "VmTag hands a VM over, and its dry run has the other effects.",
    body: { schema: HandOverOptionsSchema, example: { vms: [] } },
    readsOnly: true,
    answers: { 200: { description: "The plan", schema: HandOverPlanSchema } },
    failures: ["not_found", "unimplemented", "storage", "unavailable", "unreachable", "timeout"],
  }, async ({ name, body }) => respondJson(200, await planHandOver(api, teams().get(name).team, body.vms)));

  addObjectChange(endpoints, {
    ...change,
    id: "TeamSet",
    method: "put",
    summary: "Create a team, or change its scope, grants or quota",
    description: "Without `custom`, its VMs are those with the tag team=NAME. Its members get a change " +
      "within 5 s.",
    body: { schema: TeamOptionsSchema, example: { scope: { private: true, limits: { vms: 10 } } } },
    headers: IF_NONE_MATCH,
    target: ({ name }) => name,
    failures: FAILURES,
  }, async ({ name, body }, mode, by) => {
    const all = teams();
    const [issue] = TeamName.safeParse(name).error?.issues ?? [];
    if (issue) throw invalidRequest([{ field: "name", message: issue.message }]);
    await grants.requireGrantable(body.scope);
    const warning = all.has(name)
      ? undefined
      : await grants.inheritedBy(name) ?? await grants.lackedBy(name, body.scope);
    await all.set(name, body, by, mode);
    return warning;
  });

  addObjectChange(endpoints, {
    ...change,
    id: "TeamDelete",
    method: "delete",
    summary: "Delete a team that has no members",
    description: "Its VMs keep their tag, and its images stay until an administrator deletes them. " +
      "Managed networks lose it as a user.",
    target: ({ name }) => name,
    failures: [...FAILURES, "not_found"],
  }, async ({ name }, mode) => {
    // The networks come first, so that a deletion that is interrupted can be repeated.
    await teams().delete(name, { ...mode, isDryRun: true });
    const warning = await grants.forgetTeam(name, mode);
    if (!mode.isDryRun) await teams().delete(name, mode);
    return warning;
  });
}
