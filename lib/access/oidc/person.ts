// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import type { OidcSettings } from "../../model/access/oidc.ts";
import { ROLES, type SsoLogin, type User } from "../../model/access/principal.ts";
import { sha256 } from "../../std/sha256.ts";

type Rights = Pick<User, "role" | "scope" | "group" | "team">;

/** What a token of an issuer says of a person, by the names of OpenID Connect Core. */
type Claims = Readonly<Record<string, unknown>>;

/** Both parts of a name have room in X-VirtX-Principal (wire/principal.ts). */
const READABLE_LENGTH = 40;
const SUBJECT = /^[!-~]{1,87}$/;

/**
 * The user that a checked token stands for.
 * @param expires when what was opened with the token ends, in UTC milliseconds
 * @throws VirtxError denied if its claims give no role
 */
export function personIn(claims: Claims, settings: OidcSettings, expires?: number): User {
  const name = personName(claims);
  const values = valuesIn(claims, settings);
  const rights = rightsFor(values, settings);
  const login = { sso: { provider: providerOf(settings), values, methods: methodsIn(claims) }, expires };
  if (rights !== undefined) return { kind: "user", name, ...rights, login };
  const which = settings.claim === "email" ? "verified value" : "value";
  throw new VirtxError(
    "denied",
    `"${name}" has no role: the claim ${settings.claim} has no ${which} that gives one`,
  );
}

/** What a login that {@link personIn} has accepted allows under these settings. */
export function rightsOfLogin(
  { provider, values }: SsoLogin,
  settings: OidcSettings | undefined,
): Rights | undefined {
  return settings && providerOf(settings) === provider ? rightsFor(values, settings) : undefined;
}

export function methodsIn({ amr, acr }: Claims): readonly string[] {
  return [amr, acr].flat().filter((method) => typeof method === "string");
}

/** Whether a login has used one of the methods that count as a second factor, if any are required. */
export function hasSecondFactor(methods: readonly string[], required: readonly string[] = []): boolean {
  return required.length === 0 || required.some((method) => methods.includes(method));
}

function providerOf({ issuer, client, claim }: OidcSettings): string {
  return sha256(JSON.stringify([issuer, client, claim])).slice(0, 16);
}

/** The values of the claim that give a role. A person may be in hundreds of other groups. */
function valuesIn(claims: Claims, settings: OidcSettings): readonly string[] {
  // At some issuers people can enter any address.
  if (settings.claim === "email" && claims.email_verified !== true) return [];
  return [claims[settings.claim]].flat().filter((value): value is string =>
    typeof value === "string" && rightsFor([value], settings) !== undefined
  );
}

/** The highest role that the values give: without a scope if possible, or else with the first group's. */
function rightsFor(values: readonly string[], { roles, groups }: OidcSettings): Rights | undefined {
  for (const role of ROLES.toReversed()) {
    if (roles[role].some((value) => values.includes(value))) return { role };
    const group = groups?.find((group) => group.role === role && values.includes(group.name));
    if (group) return { role, scope: group.scope, group: group.name, ...group.team && { team: group.team } };
  }
}

/**
 * `ada#248289761001`: a readable name, and the subject, which is unique at the issuer. No token of the
 * cluster can have such a name.
 */
function personName({ sub, preferred_username, email, name }: Claims): string {
  const readable = [preferred_username, email, name].find((text) => typeof text === "string" && text !== "");
  const subject = String(sub);
  const id = SUBJECT.test(subject) ? subject : sha256(subject);
  return `${String(readable ?? "").slice(0, READABLE_LENGTH).replaceAll(/[^!-~]|#/g, "_")}#${id}`;
}
