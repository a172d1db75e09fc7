// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Teams: one scope, one quota and one set of images for accounts, tokens and SSO groups.
 *
 * A team is an entry of the access list, and the core gives its scope to its members
 * (access/team_members.ts). This feature administers teams (server/teams.ts), and keeps what their running
 * changes claim of the quota on the shared storage (server/shared_claims.ts). Handing a VM over is a change
 * of its tags (model/hand_over.ts).
 */
import { teamCalled } from "../../access/team_members.ts";
import { requireSecured } from "../../api/routes/cluster/tokens.ts";
import type { ServerFeature } from "../../daemon/feature.ts";
import { once } from "../../std/once.ts";
import { addTeamOperations } from "./routes/teams.ts";
import { CLAIM_LISTS } from "./schema/claims.ts";
import { leftoversOf } from "./server/leftovers.ts";
import { reportOpenScopes } from "./server/open_scopes.ts";
import { Teams } from "./server/teams.ts";

const REVIEW_MS = 15_000;

export const teamsFeature: ServerFeature<() => Teams> = {
  open({ core, context: { clock, log, health }, api, apiPorts, every }) {
    const { access } = core;
    if (access) {
      every(REVIEW_MS, "check the scopes", () => reportOpenScopes(access.list.current, health, clock()));
    }
    const lists = once(() => core.kinds.of(CLAIM_LISTS));
    const claims = once(async () => {
      const { SharedClaims } = await import("./server/shared_claims.ts");
      return new SharedClaims({ ...await api, lists: lists() });
    });
    apiPorts.teamClaims = async (name, exchange, admit) => {
      const { id } = teamCalled({ teams: core.access?.teams }, name);
      return await (await claims()).answer(id, exchange, admit);
    };
    return once(() =>
      new Teams({
        access: requireSecured(core.access, "use teams"),
        lists: lists(),
        leftovers: async (tag) => await leftoversOf(await api, tag),
        clock,
        log,
      })
    );
  },

  addRoutes: addTeamOperations,
};
