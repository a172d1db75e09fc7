// SPDX-License-Identifier: GPL-2.0-or-later
import type { Kind } from "../../../cli/apply/kind.ts";
import { clusterObject } from "../../../cli/apply/objects.ts";
import { scopeFromFile, scopeInFile, scopeNeeds } from "../../../cli/apply/scopes.ts";
import { storedScope } from "../../../model/access/scope_defaults.ts";
import { ignoring } from "../../../model/error.ts";
import type { Positioned } from "../../../std/inserted.ts";
import { withTeamTag } from "../model/hand_over.ts";

const TEAM: Kind = clusterObject("team", "/teams", {
  async list(site) {
    // An export must also work against openSUSE/virtx, and in a cluster that is not secured.
    const listing = site.cluster.call("GET /teams").catch(ignoring("not_found", "unimplemented"));
    return (await listing)?.items.map(({ name, scope }) => ({ name, scope: scopeInFile(scope, site) })) ?? [];
  },
  complete: async ({ scope }, site, _now, name) => ({
    scope: scopeInFile(withTeamTag(name, storedScope(await scopeFromFile(scope, site), "operator")), site),
  }),
  needs: scopeNeeds,
  toBody: async ({ scope }, site) => ({
    scope: await scopeFromFile(scope, site),
    reset_scope: true,
    ...site.input.flag("adopt") && { adopt: true },
  }),
});

/** A new team is refused once VMs have its tag. */
export const KINDS: readonly Positioned<Kind>[] = [{ ...TEAM, before: "vm" }];
