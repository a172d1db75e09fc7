// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * What a request's scope means where it is silent: the least. A stored scope is the other way round, and has
 * every bridge and firewall group unless it lists some, so requests and files say that with {@link ANY}.
 */
import { VirtxError } from "../error.ts";
import { msg, safe } from "../message.ts";
import { grantedFirewalls } from "./network_grant.ts";
import type { Role } from "./principal.ts";
import { mergedScope, type VmScope } from "./vm_scope.ts";

/** As the only item of `networks`, every bridge. In `firewalls`, every group. */
export const ANY = "*";

const LEAST: VmScope = { private: true, networks: [], firewalls: [] };

/**
 * The scope to store.
 * @param present the scope that the request changes, if its holder keeps that role
 * @throws VirtxError invalid
 */
export function storedScope(requested: VmScope, role: Role, present?: VmScope): VmScope {
  const start = present ?? (isOnlyView(requested, role) ? {} : LEAST);
  const { private: isPrivate, networks, firewalls, ...rest } = mergedScope(start, requested);
  const scope = {
    ...rest,
    ...isPrivate && { private: true },
    ...isListed(networks, "networks") && { networks },
    ...isListed(firewalls, "firewalls") && { firewalls },
  };
  if (!firewalls?.includes(ANY) || grantedFirewalls(scope) === undefined) return scope;
  throw new VirtxError(
    "invalid",
    msg`A private scope with a list of networks has to list its firewall groups too`,
  );
}

/** A stored scope as a request that means the same. */
export function explicitScope(scope: VmScope, role: Role): VmScope {
  if (isOnlyView(scope, role)) return scope;
  const { private: isPrivate = false, networks = [ANY] } = scope;
  return { ...scope, private: isPrivate, networks, firewalls: grantedFirewalls(scope) ?? [ANY] };
}

/** A viewer of some hosts has nothing to be granted. */
function isOnlyView(scope: VmScope, role: Role): boolean {
  return role === "viewer" && !scope.private;
}

function isListed(grants: readonly string[] | undefined, field: string): boolean {
  if (!grants?.includes(ANY)) return grants !== undefined;
  if (grants.length === 1) return false;
  throw new VirtxError("invalid", msg`A scope's ${safe(field)} cannot have any beside others`);
}
