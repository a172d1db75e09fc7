// SPDX-License-Identifier: GPL-2.0-or-later
import { type Role, ROLES } from "../model/access/principal.ts";
import { text, timestamp, Uuid } from "./fields.ts";
import * as z from "./zod.ts";
import { GRANT_RULE, parseGrant } from "../model/access/network_grant.ts";
import { ANY } from "../model/access/scope_defaults.ts";
import { GROUP_NAME, GROUP_NAME_RULE } from "../model/network.ts";

/** The most hosts in a scope. */
const SCOPE_HOSTS_MAX = 64;
const GRANTS_MAX = 64;
const CERTIFICATE_MAX_CHARS = 16_384;

const RoleSchema = z.enum(ROLES).openapi("Role", {
  description: "viewer: sees everything; operator: also changes VMs; admin: also changes hosts and tokens",
});

/** A name that is no id of a token, and fits into headers and paths. */
const Name = z.string()
  .regex(/^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$/, "must have up to 64 letters, digits, and . _ @ -")
  .refine((name) => !/^[0-9a-f]{12}$/.test(name), "must not look like the id of a token")
  .refine((name) => name !== "local" && name !== "anyone", "must not be the name of users without a token")
  .openapi({ example: "ci", pattern: "^[A-Za-z0-9][A-Za-z0-9._@-]{0,63}$" });

function most(what: string) {
  return z.int().min(0).max(Number.MAX_SAFE_INTEGER).optional().openapi({ description: what });
}

export const LimitsSchema = z.strictObject({
  vms: most("How many there are"),
  vcpus: most("Their virtual CPUs"),
  memory: most("Their memory, MiB"),
  disk: most("The virtual size of their writable or managed disks, their snapshots and charged backups, MiB"),
});

const Scope = z.strictObject({
  name: z.string().min(1).max(128).optional().openapi({
    description: "The name of the VM, in which * is a wildcard",
    example: "web*",
  }),
  custom: z.strictObject({ name: z.string().min(1), value: z.string() }).optional().openapi({
    description: "A custom field of the VM. It is added to definitions that lack it",
  }),
  hosts: z.array(Uuid).min(1).max(SCOPE_HOSTS_MAX).readonly().optional().openapi({
    description: "The hosts of the VM. The user sees nothing of other hosts",
  }),
  limits: LimitsSchema.optional().openapi({
    description:
      "Quotas for all VMs of the scope together, whether they run or not. What would exceed it is refused " +
      "(403): a VmCreate, a VmUpdate that adds to it, and a VmBoot while they have more. Without a team, changes that " +
      "are made at the same time by several hosts, or continue in the background, can exceed it together",
  }),
  private: z.boolean().optional().openapi({
    description:
      "All other VMs are hidden from the user. A new scope is private unless this is false, or it is a viewer's",
  }),
  networks: z.array(
    z.string().refine((grant) => grant === ANY || parseGrant(grant) !== undefined, GRANT_RULE),
  ).max(GRANTS_MAX)
    .readonly().optional().openapi({
      description:
        "What its VMs may be connected to, beside the managed networks whose `users` name it: lan, " +
        "bridge=br0 (untagged), bridge=br0,vlan=20 or network=default. A new scope has none. " +
        "In a request, * alone grants every bridge; an answer then lacks this field",
    }),
  firewalls: z.array(z.string().refine((name) => name === ANY || GROUP_NAME.test(name), GROUP_NAME_RULE)).max(
    GRANTS_MAX,
  )
    .readonly().optional().openapi({
      description:
        "The firewall groups that its NICs may name. A new scope has none. In a request, * alone grants all; " +
        "an answer without this field means that, unless it has `private` and `networks`",
    }),
  file_restore: z.boolean().optional().openapi({
    description: "It may list and fetch single files in its backups and snapshots",
  }),
}).refine(
  ({ name, custom, hosts }) => name !== undefined || custom !== undefined || hosts !== undefined,
  "must have name, custom or hosts",
)
  .openapi("TokenScope", {
    description:
      "The VMs that the user may change and create, if all that is given matches. If `private` is false " +
      "and there are no `hosts`, the user sees all others",
  });

export const TeamName = z.string().regex(
  /^[A-Za-z0-9][\w.-]{0,47}$/,
  "must have up to 48 letters, digits, and . _ -",
);
const team = TeamName.optional().openapi({ description: "The team whose scope, quota and images it has" });

const TOKEN_FIELDS = {
  id: text("Identifies the token. It is a part of it, but not secret").openapi({ example: "1f2e3d4c5b6a" }),
  name: text("The name of its user in the log and in operations"),
  role: RoleSchema,
  created: timestamp("When it was made"),
  expires: timestamp("When it ceases to be valid"),
  by: text("Who made it"),
  scope: Scope.optional(),
  team,
  certificate: text("The SHA-256 of the client certificate that stands for the token, if there is one")
    .optional(),
};

export const TokenSchema = z.object(TOKEN_FIELDS).openapi("Token");
export type TokenJson = z.output<typeof TokenSchema>;

export const NewTokenSchema = z.object({
  ...TOKEN_FIELDS,
  token: text("The token itself. It is shown only once. There is none for a certificate").optional(),
}).openapi("IssuedToken");

export const TokenListSchema = z.object({ items: z.array(TokenSchema) }).openapi("TokenList");

export const SCOPE_RULE = {
  path: ["scope"],
  message: "is only for the role operator; a viewer can have hosts alone, or a private scope without limits",
};
export const TEAM_RULE = {
  path: ["team"],
  message: "is only for viewers and operators without their own scope",
};

export const TokenCreateOptionsSchema = z.strictObject({
  name: Name,
  role: RoleSchema,
  expires: timestamp("When it is to cease to be valid"),
  scope: Scope.optional(),
  team,
  certificate: z.string().max(CERTIFICATE_MAX_CHARS).optional().openapi({
    description:
      "A client certificate, as PEM. Whoever has its key is the user, at hosts whose `client-ca` has " +
      "signed it. The token then has no text, and expires with the certificate at the latest",
  }),
}).refine(fitsRole, SCOPE_RULE).refine(mayJoinTeam, TEAM_RULE).openapi("TokenCreateOptions");

const GRANT = { role: RoleSchema, scope: Scope, team };

export const OidcGroupOptionsSchema = z.strictObject({ ...GRANT, scope: Scope.optional() })
  .refine(({ scope, team }) => scope ?? team, {
    path: ["scope"],
    message: "is required, unless it has a team",
  })
  .refine(fitsRole, SCOPE_RULE).refine(mayJoinTeam, TEAM_RULE).openapi("OidcGroupOptions");

export const OidcGroupSchema = z.strictObject({
  name: text("The value of the claim").min(1).max(256),
  ...GRANT,
})
  .refine(fitsRole, SCOPE_RULE).openapi("OidcGroup");

interface Grant {
  readonly role: Role;
  readonly scope?: z.output<typeof Scope> | undefined;
  readonly team?: string | undefined;
}

/** A viewer in a team has all of its scope, and so sees its quota. */
export function fitsRole({ role, scope, team }: Grant): boolean {
  if (scope === undefined || role === "operator") return true;
  return team === undefined ? isForViewer(role, scope) : role === "viewer";
}

export function mayJoinTeam({ role, scope, team }: Grant): boolean {
  return team === undefined || role !== "admin" && scope === undefined;
}

/** Whether a scope only restricts what can be seen, which it can do for viewers as well. */
function isForViewer(role: Role, { hosts, private: isPrivate, ...changes }: z.output<typeof Scope>): boolean {
  if (role !== "viewer") return false;
  if (isPrivate) return changes.limits === undefined;
  return hosts !== undefined && Object.keys(changes).length === 0;
}

export const WhoamiSchema = z.object({
  name: text("The name of the token, or `local` on the host's unix socket"),
  role: RoleSchema,
  scope: Scope.optional(),
  team,
}).openapi("Whoami");
