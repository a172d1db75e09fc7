// SPDX-License-Identifier: GPL-2.0-or-later
import { isInScope, type VmScope } from "./vm_scope.ts";

/** The roles of people and programs, the weakest first. Each may do what those before it may do. */
export const ROLES = ["viewer", "operator", "admin"] as const;
export type Role = typeof ROLES[number];

/** A person or a program. */
export interface User {
  readonly kind: "user";
  /** For logs and operations: `local` on the unix socket, `anyone` without authentication, a token's name. */
  readonly name: string;
  readonly role: Role;
  /**
   * The VMs that the user may change, and the hosts that the user may see. Undefined if there is no limit.
   */
  readonly scope?: VmScope | undefined;
  /** The group of the identity provider that gives the scope. */
  readonly group?: string | undefined;
  /** The name of the team that gives the scope. */
  readonly team?: string | undefined;
  /** The ID of the login to an account. Other hosts do not learn it. */
  readonly session?: string;
  /** Missing for users who need no credentials, such as root on the unix socket. */
  readonly login?: Login | undefined;
  /** Whether the user has come from a remote; see visitor.ts. */
  readonly isVisitor?: boolean | undefined;
}

/**
 * Where a user's rights come from. It holds no secret, and lets any host look them up again at any time: see
 * access/current_user.ts.
 */
export interface Login {
  /** The ID of the token, certificate or account. */
  readonly token?: string | undefined;
  /** The epoch that the account had. */
  readonly epoch?: string | undefined;
  /** Instead of a token. */
  readonly sso?: SsoLogin | undefined;
  /** The ID of the account's session. */
  readonly session?: string | undefined;
  /** The certificate of the host that has signed that session. */
  readonly signer?: { readonly host: string; readonly issued: number } | undefined;
  /** When the session ends, in UTC milliseconds. */
  readonly expires?: number | undefined;
}

/** What an ID token has proved. */
export interface SsoLogin {
  /** A digest of the identity provider's issuer, client and claim. */
  readonly provider: string;
  /** The values of that claim which gave a role. */
  readonly values: readonly string[];
  /** How the person has logged in: the values of `amr` and `acr`. */
  readonly methods: readonly string[];
}

/** A user for work that was queued. That goes on after its user has signed out. */
export function withoutSession({ session: _session, login, ...user }: User): User {
  return { ...user, ...login && { login: { token: login.token, epoch: login.epoch, sso: login.sso } } };
}

/** How the token begins that a login to an account yields. */
export const SESSION_PREFIX = "vxs_";
/** How long such a login lasts. */
export const SESSION_MS = 12 * 3_600_000;

/** Who sent a request: a user, or another host of the cluster. */
export type Principal = User | { readonly kind: "host"; readonly uuid: string };

/** The UUIDs of the hosts that a principal may see. Undefined if it may see all. */
export function visibleHosts(principal: Principal | undefined): readonly string[] | undefined {
  return principal?.kind === "user" ? principal.scope?.hosts : undefined;
}

/** A principal's scope, if that hides all other VMs. */
export function privateScope(principal: Principal | undefined): VmScope | undefined {
  return principal?.kind === "user" && principal.scope?.private ? principal.scope : undefined;
}

/** Whether a principal may see the host with this UUID. */
export function maySee(principal: Principal | undefined, host: string): boolean {
  return visibleHosts(principal)?.includes(host) ?? true;
}

/** Whether a principal is sure to see all VMs and hosts that another one sees. */
export function seesAllOf(principal: Principal | undefined, other: Principal | undefined): boolean {
  const hosts = visibleHosts(principal);
  if (hosts && !visibleHosts(other)?.every((host) => hosts.includes(host))) return false;
  const own = privateScope(principal);
  if (own === undefined) return true;
  const theirs = privateScope(other);
  // The wildcards of one pattern also match those of a narrower one.
  return theirs !== undefined &&
    isInScope({ name: theirs.name ?? "*", custom: theirs.custom ? [theirs.custom] : [] }, own);
}

/** How logs and operations name a principal: a user by name, a host by its UUID. */
export function nameOf(principal: Principal): string {
  return principal.kind === "user" ? principal.name : principal.uuid;
}

/**
 * A user's name without what only makes it unique: the subject of an SSO user, the ID of an account,
 * and the random part of the token that `virtx ui` creates. Two users can have the same.
 */
export function displayName(name: string): string {
  return (/^([^#]+)#/.exec(name) ?? /^ui-(.+)-[0-9a-f]{6}$/.exec(name))?.[1] ?? name;
}

/** Whether a user has logged in to an account. */
export function isAccount(name: string): boolean {
  return /#[0-9a-f]{12}$/.test(name);
}

/** Whoever may open the unix socket. */
export const LOCAL_USER: User = { kind: "user", name: "local", role: "admin" };
/** Whoever reaches an address of a host that authenticates nobody. */
export const ANYONE: User = { kind: "user", name: "anyone", role: "admin" };
