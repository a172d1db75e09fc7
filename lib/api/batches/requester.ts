// SPDX-License-Identifier: GPL-2.0-or-later
import type { AccessControl } from "../../access/access_control.ts";
import { toUser } from "../../access/token.ts";
import { LOCAL_USER, type Principal, withoutSession } from "../../model/access/principal.ts";

type Access = Pick<AccessControl, "tokens" | "currentUser"> | undefined;

/** Who has sent a batch. It is kept in the checkpoint, so it holds no secret. */
export interface Requester {
  readonly principal: Principal | undefined;
  readonly client: string | undefined;
  readonly isLocal: boolean;
  /** Only in a checkpoint of 0.6 or before, in the place of the principal's login. */
  readonly tokenId?: string | undefined;
  /** See Preference. */
  readonly waitsIfBusy?: boolean | undefined;
  readonly acceptsLosses?: boolean | undefined;
}

export function requesterOf({ principal, client }: Pick<Requester, "principal" | "client">): Requester {
  const isLocal = principal === LOCAL_USER;
  const hasSession = principal?.kind === "user" && !isLocal;
  return { principal: hasSession ? withoutSession(principal) : principal, client, isLocal };
}

/** Why nothing more may begin in the requester's name, or undefined. */
export function lostAccess(requester: Requester, access: Access, isResumed: boolean): string | undefined {
  const { principal, isLocal, tokenId } = requester;
  if (tokenId !== undefined || principal?.kind === "user" && principal.login) {
    return currentPrincipal(requester, access) ? undefined : "the token is no longer valid";
  }
  return isResumed && access && !isLocal ? "virtxd restarted, and cannot check the login again" : undefined;
}

/** The requester with the rights that it has now. Undefined if its login has ended. */
export function currentPrincipal({ principal, tokenId }: Requester, access: Access): Principal | undefined {
  if (principal?.kind !== "user" || access === undefined) return principal;
  if (principal.login || tokenId === undefined) return access.currentUser(principal);
  const token = access.tokens.find(({ id }) => id === tokenId);
  return token && toUser(token);
}

/** The requester with the rights that it had at first, which no host checks again. */
export function withoutLogin({ principal }: Requester): Principal | undefined {
  return principal?.kind === "user" ? { ...principal, login: undefined } : principal;
}
