// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What a request gives to a token, an account or an SSO group. Every change of the access list that grants
 * something passes through here, so routes hand a scope on as it was requested.
 */
import { storedScope } from "../model/access/scope_defaults.ts";
import { latestExpiryOf } from "../model/access/token_expiry.ts";
import type { Role } from "../model/access/principal.ts";
import { mergedScope, type VmScope } from "../model/access/vm_scope.ts";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { dayOf } from "../std/clock.ts";
import type { TokenUpdateOptions } from "../wire/token_update.ts";
import { TokenCreateOptionsSchema } from "../wire/tokens.ts";
import type { AccessList, StoredToken } from "./signed_list.ts";
import { withTeamScope } from "./team_members.ts";

interface Grant {
  readonly role: Role;
  readonly scope?: VmScope | undefined;
  readonly team?: string | undefined;
}

/** A new holder as it is stored. @throws VirtxError invalid, no_such_team */
export function withNewGrant<Holder extends Grant>(list: AccessList, requested: Holder): Holder {
  const { role, scope, team } = requested;
  if (scope === undefined || team !== undefined) return withTeamScope(list, requested);
  return { ...requested, scope: storedScope(scope, role) };
}

/** Applies an update, and checks the result as if it were new. @throws VirtxError invalid, no_such_team */
export function withUpdatedGrant<Holder extends StoredToken>(
  list: AccessList,
  token: Holder,
  { role = token.role, expires, scope: parts, reset_scope, team: joined }: TokenUpdateOptions,
  now: number,
): Holder {
  const latest = latestExpiryOf(token);
  if (expires !== undefined && (expires <= now || expires > latest)) {
    throw new VirtxError("invalid", `its expiry must be between now and ${dayOf(latest)}`);
  }
  const team = joined ?? (reset_scope ? undefined : token.team);
  if (team !== undefined && parts && joined === undefined) {
    throw new VirtxError(
      "invalid",
      msg`it has the scope of its team; change the team, or reset the scope to leave it`,
    );
  }
  const kept = reset_scope || team !== undefined ? undefined : token.scope;
  const grant = {
    role,
    expires: expires ?? token.expires,
    scope: kept && role === "operator" && token.role === "viewer"
      // A viewer's scope says nothing of grants.
      ? storedScope(mergedScope(kept, parts ?? {}), role)
      : parts
      ? storedScope(parts, role, kept)
      : kept,
    team,
  };
  const [issue] = TokenCreateOptionsSchema.safeParse({ name: token.name, ...grant }).error?.issues ?? [];
  if (issue) throw new VirtxError("invalid", `its ${issue.path.join(" ")} ${issue.message}`);
  return withTeamScope(list, { ...token, ...grant });
}
