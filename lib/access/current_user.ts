// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Who may do what now. A user's role and scope are a copy, which ages while a request is forwarded, a stream
 * is open, a step waits or a visit lasts. Whoever acts on such a copy looks it up again here.
 */
import type { Login, User } from "../model/access/principal.ts";
import { hasSecondFactor, rightsOfLogin } from "./oidc/person.ts";
import type { AccessList } from "./signed_list.ts";
import { toUser } from "./token.ts";

/** The user with the rights that this list gives it. Undefined if its login has ended. */
export function currentUser(
  user: User,
  list: Pick<AccessList, "tokens" | "oidc" | "loginRules" | "revoked">,
  now: number,
): User | undefined {
  const { login, name, session } = user;
  if (login === undefined) return user;
  if (now >= (login.expires ?? Infinity) || isSignerRemoved(login, list)) return undefined;
  if (login.sso) {
    if (!hasSecondFactor(login.sso.methods, list.loginRules?.ssoSecondFactor)) return undefined;
    const rights = rightsOfLogin(login.sso, list.oidc);
    return rights && { kind: "user", name, ...rights, login };
  }
  const token = list.tokens.find(({ id }) => id === login.token);
  if (token === undefined || now >= token.expires || token.account?.epoch !== login.epoch) return undefined;
  if (token.account?.ended?.some(({ id }) => id === login.session)) return undefined;
  return { ...toUser(token), ...session !== undefined && { session }, login };
}

function isSignerRemoved({ signer }: Login, { revoked }: Pick<AccessList, "revoked">): boolean {
  return signer !== undefined &&
    revoked.some(({ host, until }) => host === signer.host && signer.issued <= until);
}
