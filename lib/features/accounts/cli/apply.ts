// SPDX-License-Identifier: GPL-2.0-or-later
import type { Fields, Kind, Site } from "../../../cli/apply/kind.ts";
import { namedObject } from "../../../cli/apply/objects.ts";
import { scopeFromFile, scopeInFile, scopeNeeds } from "../../../cli/apply/scopes.ts";
import { requestFor } from "../../../client/routes.ts";
import type { Role } from "../../../model/access/principal.ts";
import { storedScope } from "../../../model/access/scope_defaults.ts";
import type { UserInviteOptions } from "../../../model/api.gen.ts";
import { ignoring } from "../../../model/error.ts";
import { given } from "../../../std/given.ts";

/** No file has a password or an invitation. A new account gets its link from `virtx user reset`. */
export const KINDS: readonly Kind[] = [namedObject("user", {
  async list(site) {
    // An export must also work against openSUSE/virtx, and in a cluster that is not secured.
    const listing = site.cluster.call("GET /users").catch(ignoring("not_found", "unimplemented"));
    return (await listing)?.items.map(({ id, name, role, scope, team, disabled }) => (
      { id, name, role, team, disabled, scope: scope && !team ? scopeInFile(scope, site, role) : undefined }
    )) ?? [];
  },
  async complete({ role = "viewer", team, scope, disabled }, site, now, name) {
    if (now === undefined) site.warn(`user ${name} needs a link to log in: run virtx user reset ${name}`);
    return given({
      role,
      team,
      scope: scope && await completeScope(scope, role as Role, site),
      // A file that does not mention it must not undo `user disable`.
      disabled: disabled ?? now?.disabled,
    });
  },
  needs: (
    fields,
  ) => [...fields.team ? [{ id: `team/${fields.team}`, field: "team" }] : [], ...scopeNeeds(fields)],
  async write(name, { role, team, scope, disabled }: Fields, site, item) {
    const hasScope = Object.keys(Object(scope)).length > 0;
    const grant = given({
      role: String(role),
      team: team ? String(team) : undefined,
      scope: hasScope ? await scopeFromFile(scope, site) : undefined,
      // Only sent if it changes.
      disabled: Boolean(disabled) === Boolean(item?.disabled) ? undefined : Boolean(disabled),
    });
    return item
      ? requestFor("PUT /users/{name}", { name: item.id, body: { ...grant, reset_scope: true } })
      : requestFor("POST /users", { body: { ...grant, name } as UserInviteOptions });
  },
  remove: (_name, _site, { id }) => requestFor("DELETE /users/{name}", { name: id }),
})];

/** An empty table is no scope, so it gets no defaults. */
async function completeScope(written: unknown, role: Role, site: Site): Promise<Fields> {
  const scope = await scopeFromFile(written, site);
  return Object.keys(scope).length === 0 ? {} : scopeInFile(storedScope(scope, role), site, role);
}
