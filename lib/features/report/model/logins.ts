// SPDX-License-Identifier: GPL-2.0-or-later
/** Who gets in without a second factor. That depends on the state of a credential, not only on its kind. */
import { scopeText } from "../../../model/access/scope_text.ts";
import type { LoginPolicy, Remote, Token, Vault } from "../../../model/api.gen.ts";
import { type Facts, valueOf } from "./facts.ts";
import { utcText } from "./utc_text.ts";

/** A way into the cluster that needs no second factor, or may need none. */
export interface Login {
  readonly kind:
    | "token"
    | "certificate"
    | "invitation"
    | "sso"
    | "remote"
    | "remote-key"
    | "remote-invitation"
    | "vault-key"
    | "vault-invitation"
    | "host-invitation"
    | "host";
  readonly name: string;
  readonly role: string;
  readonly scope: string;
  /** Whether its holder can get into the web UI. */
  readonly browser: "yes" | "no" | "unknown";
  readonly secondFactor: "no" | "unknown";
}

/** Only the host, the provider or the remote knows whether it asks for a second factor. */
const OUTSIDE = { scope: "all", browser: "yes", secondFactor: "unknown" } as const;
const KEY = { scope: "all", browser: "no", secondFactor: "no" } as const;

export function loginsOf(facts: Facts): readonly Login[] {
  const { tokens, joinTokens, users, policy, sso, remotes, vaults, now, isUnsecured } = facts;
  const requiresSecondFactor = valueOf(policy)?.second_factor;
  const issuer = valueOf(sso)?.issuer;
  const logins: readonly (Login | false | undefined)[] = [
    ...(valueOf(tokens) ?? []).filter(({ expires }) => expires === 0 || expires > now)
      .map((token) => tokenLogin(token, valueOf(policy))),
    // The link of an invitation or a reset alone lets its holder choose the password and the second factor.
    ...(valueOf(users) ?? []).filter(({ state }) => state === "invited").map((user): Login => (
      {
        kind: "invitation",
        name: user.name,
        role: user.role,
        scope: reachOf(user),
        browser: "yes",
        secondFactor: "no",
      }
    )),
    issuer !== undefined && !valueOf(policy)?.sso_second_factor?.length &&
    { ...OUTSIDE, kind: "sso", name: issuer, role: "by group", scope: "by group" },
    ...(valueOf(remotes) ?? []).flatMap((remote) => remoteLogins(remote, requiresSecondFactor)),
    ...(valueOf(vaults) ?? []).flatMap(({ vault }) => vaultLogins(vault, now)),
    // A host that joins is trusted like all others.
    ...(valueOf(joinTokens) ?? []).map(({ expires }): Login => (
      { ...KEY, kind: "host-invitation", name: `until ${utcText(expires)}`, role: "admin", browser: "yes" }
    )),
    isUnsecured &&
    { ...OUTSIDE, kind: "host", name: "anyone who reaches a host's API", role: "admin", secondFactor: "no" },
    { ...OUTSIDE, kind: "host", name: "root on any host", role: "admin" },
    { ...OUTSIDE, kind: "host", name: 'members of any host\'s group "virtx"', role: "admin" },
  ];
  return logins.filter((login) => !!login);
}

/** @param policy undefined if it is not known */
function tokenLogin(token: Token, policy: LoginPolicy | undefined): Login {
  const requiresSecondFactor = policy?.second_factor;
  const { name, role, by, certificate } = token;
  // Such a token can invite an account, or end the policy.
  const mayGrant = role === "admin" && !policy?.reauthentication;
  // The policy exempts the token of `virtx ui`.
  const isExempt = certificate !== undefined || mayGrant || by === "local" && name.startsWith("ui-");
  return {
    kind: certificate ? "certificate" : "token",
    name,
    role,
    scope: reachOf(token),
    browser: isExempt || requiresSecondFactor === false ? "yes" : requiresSecondFactor ? "no" : "unknown",
    secondFactor: "no",
  };
}

function remoteLogins({ name, state, share }: Remote, requiresSecondFactor: boolean | undefined): Login[] {
  return [
    ...share && !requiresSecondFactor ? [{ ...OUTSIDE, kind: "remote", name, role: share } as const] : [],
    {
      ...KEY,
      kind: state === "invited" ? "remote-invitation" : "remote-key",
      name,
      role: "replication",
      scope: "replicated",
    },
  ];
}

/** A vault that has a key may be invited again, to replace that. */
function vaultLogins({ name, state, invited = 0 }: Vault, now: number): Login[] {
  const reader = { ...KEY, name, role: "reads backups" };
  return [
    ...state === "invited" || state === "expired" ? [] : [{ ...reader, kind: "vault-key" } as const],
    ...state === "invited" || invited > now ? [{ ...reader, kind: "vault-invitation" } as const] : [],
  ];
}

function reachOf({ scope, team }: Pick<Token, "scope" | "team">): string {
  return team ? `team ${team}` : scope ? scopeText(scope) : "all";
}
