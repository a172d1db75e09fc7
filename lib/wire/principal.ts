// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { type Login, ROLES, type User } from "../model/access/principal.ts";
import type { VmScope } from "../model/access/vm_scope.ts";
import { parseIfJson } from "../std/json.ts";
import { sha256 } from "../std/sha256.ts";

/** Names have no space, so that they can follow a role. */
const USER = new RegExp(`^(${ROLES.join("|")}) ([!-~]{1,128})$`);

/**
 * The value of X-VirtX-Principal for a user: `operator ci` (protocol.md §1). Somebody without credentials is
 * `-`, as the request would otherwise count as that of the host which forwards it.
 */
export function formatUser(user: User | undefined): string {
  return user === undefined ? "-" : `${user.role} ${user.name}`;
}

/** Reads the value that {@link formatUser} writes. Returns undefined if it names nobody. */
export function parseUser(text: string): User | undefined {
  const [, given, name] = USER.exec(text) ?? [];
  const role = ROLES.find((role) => role === given);
  return role === undefined || name === undefined ? undefined : { kind: "user", name, role };
}

export const LoginSchema: z.ZodType<Login> = z.object({
  token: z.string().optional(),
  epoch: z.string().optional(),
  sso: z.object({ provider: z.string(), values: z.array(z.string()), methods: z.array(z.string()) })
    .optional(),
  session: z.string().optional(),
  signer: z.object({ host: z.string(), issued: z.number() }).optional(),
  expires: z.number().optional(),
});

const ForwardedLogin = z.object({
  login: LoginSchema,
  /** The number of the access list by which the forwarding host has checked the request. */
  list: z.int(),
  /** The {@link scopeDigest} of what it has confined the user to. */
  scope: z.string(),
});
export type ForwardedLogin = Readonly<z.output<typeof ForwardedLogin>>;

/** The value of X-VirtX-Login (protocol.md §1). */
export function formatLogin(forwarded: ForwardedLogin): string {
  return Buffer.from(JSON.stringify(forwarded)).toString("base64url");
}

/** Reads the value that {@link formatLogin} writes. Returns undefined if it is damaged. */
export function parseLogin(text: string): ForwardedLogin | undefined {
  return ForwardedLogin.safeParse(parseIfJson(Buffer.from(text, "base64url").toString())).data;
}

/** The same on every host, although storing a scope reorders its fields and drops those that are false. */
export function scopeDigest(scope: VmScope | undefined): string {
  const canonical = (_key: string, value: unknown): unknown =>
    typeof value === "object" && value !== null && !Array.isArray(value)
      ? Object.entries(value).filter(([, field]) => field !== undefined && field !== false)
        .sort(([one], [other]) => one < other ? -1 : 1)
      : value;
  return scope === undefined ? "" : sha256(JSON.stringify(scope, canonical)).slice(0, 32);
}
