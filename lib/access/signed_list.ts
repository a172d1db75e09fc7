// SPDX-License-Identifier: GPL-2.0-or-later
import { sign, verify, X509Certificate } from "node:crypto";
import * as z from "zod";
import { VirtxError } from "../model/error.ts";
import type { OidcSettings } from "../model/access/oidc.ts";
import { ROLES } from "../model/access/principal.ts";
import { isUuid } from "../model/uuid.ts";
import type { VmScope } from "../model/access/vm_scope.ts";
import { RECORD_FORMATS } from "../model/cluster/versions.ts";
import { CaState } from "../pki/ca_state.ts";
import type { Credentials } from "../pki/credentials.ts";
import { pemBlocks } from "../pki/pem.ts";
import { byName } from "../std/by_name.ts";
import { parseIfJson } from "../std/json.ts";
import { hasGrants } from "../model/access/network_grant.ts";

const FORMAT = RECORD_FORMATS.access;
/** Keeps these signatures apart from all others that the authority makes. */
const CONTEXT = "virtx-access-1\n";

const Uuid = z.string().refine(isUuid);
const Time = z.int().min(0);
const Amount = z.int().min(0).optional();

const Sha256 = z.string().regex(/^[0-9a-f]{64}$/);

const Token = z.object({
  id: z.string().regex(/^[0-9a-f]{12}$/),
  name: z.string().min(1),
  role: z.enum(ROLES),
  /** UTC milliseconds. */
  created: Time,
  expires: Time,
  /** Who made it. */
  by: z.string(),
  /** For a visitor: how its home names the login that the visit belongs to. */
  visit: z.string().optional(),
  /** SHA-256 of the token in hexadecimal digits. */
  hash: Sha256,
});

const AccountState = z.looseObject({
  /** Set until the person has chosen a password. */
  invitation: z.object({ hash: Sha256, expires: Time }).optional(),
  /** Who has made the invitation. A stored one may lack it. */
  invitedBy: z.string().optional(),
  /** Set if the invitation only replaces the password. */
  keepsSecondFactor: z.boolean().optional(),
  /** Nobody can log in to it, or use its invitation. */
  disabled: z.boolean().optional(),
  /** A session is only valid with this value, so a new one ends all of them. */
  epoch: z.string(),
  /** The sessions that were ended one by one, until they would have expired. */
  ended: z.array(z.object({ id: z.string(), expires: Time })).readonly().optional(),
});
export type AccountState = Readonly<z.output<typeof AccountState>>;

/**
 * How the user of a token proves to be that: by a text with this `hash`, by the key of a `certificate` with
 * this fingerprint, or by logging in to an `account`.
 */
export type Proof =
  | { readonly hash: string; readonly certificate?: undefined; readonly account?: undefined }
  | { readonly hash?: undefined; readonly certificate: string; readonly account?: undefined }
  | { readonly hash?: undefined; readonly certificate?: undefined; readonly account: AccountState };

export type StoredToken =
  & Readonly<Omit<z.output<typeof Token>, "hash">>
  & Proof
  & {
    readonly scope?: VmScope | undefined;
    /** The name of its team, whose scope it then has; see team_members.ts. */
    readonly team?: string | undefined;
  };

const LimitedToken = Token.extend({
  scope: z.object({
    name: z.string().optional(),
    custom: z.object({ name: z.string(), value: z.string() }).optional(),
  }),
});

/** If a later version has added something to a scope, this one refuses the token: it cannot keep to that. */
const Scope = z.strictObject({
  ...LimitedToken.shape.scope.shape,
  hosts: z.array(Uuid).optional(),
  limits: z.strictObject({
    vms: Amount,
    vcpus: Amount,
    memory: Amount,
    disk: Amount,
  }).optional(),
  private: z.boolean().optional(),
  networks: z.array(z.string()).optional(),
  firewalls: z.array(z.string()).optional(),
  file_restore: z.boolean().optional(),
});

const team = z.string().optional();

const Team = z.object({
  /** Its files and its quota go by this, so that a later team of the same name gets neither. */
  id: Token.shape.id,
  name: z.string().min(1),
  scope: Scope,
  created: Time,
  by: z.string(),
});
export type StoredTeam = Readonly<Omit<z.output<typeof Team>, "scope">> & { readonly scope: VmScope };

/** A token whose scope also has hosts, limits or grants, or is private. */
const ConfinedToken = Token.extend({ scope: Scope, team }).optional().catch(undefined);

/** A client certificate in the place of a token's text. */
const CertifiedToken = Token.omit({ hash: true }).extend({
  certificate: Sha256,
  scope: Scope.optional(),
  team,
})
  .optional().catch(undefined);

const AccountToken = Token.omit({ hash: true }).extend({
  account: AccountState,
  scope: Scope.optional(),
  team,
})
  .optional().catch(undefined);

const RevokedHost = z.object({
  host: Uuid,
  /** Certificates of the host that were issued until then are invalid. UTC milliseconds. */
  until: Time,
});
export type RevokedHost = Readonly<z.output<typeof RevokedHost>>;

const Groups = z.array(z.object({ name: z.string(), role: z.enum(ROLES), scope: Scope, team })).optional()
  .catch(undefined);

const Oidc = z.object({
  issuer: z.string(),
  keys: z.string(),
  client: z.string(),
  claim: z.string(),
  roles: z.object({
    viewer: z.array(z.string()),
    operator: z.array(z.string()),
    admin: z.array(z.string()),
  }),
  /** Groups with a scope are stored apart from `roles`. */
  groups: Groups,
  /** Groups with a private scope are stored apart. */
  privateGroups: Groups,
  /** Likewise for those with grants. */
  grantedGroups: Groups,
}).transform(({ privateGroups, grantedGroups, ...settings }): OidcSettings =>
  privateGroups || grantedGroups
    ? {
      ...settings,
      groups: [...settings.groups ?? [], ...privateGroups ?? [], ...grantedGroups ?? []].sort(byName),
    }
    : settings
);

/** Stricter rules for logins. They are off by default, since each would break some program. */
const LoginRules = z.looseObject({
  /** Not only browsers need a recent login to grant access, and only one to an account counts. */
  reauthentication: z.boolean().optional(),
  /** A TOTP code only works in its own 30 s, and a recovery code only if it is known to be unused. */
  strictCodes: z.boolean().optional(),
  /** An ID token needs one of these values in `amr` or `acr`. */
  ssoSecondFactor: z.array(z.string()).readonly().optional(),
});
export type LoginRules = Readonly<z.output<typeof LoginRules>>;

const List = z.object({
  /** The UUID of the cluster. */
  cluster: Uuid,
  /** Each list has a higher number than the one before. */
  number: z.int().min(1),
  writes: z.array(z.string()).optional(),
  tokens: z.array(Token),
  /** Tokens that are limited to certain VMs. They are stored apart. */
  limited: z.array(LimitedToken).optional(),
  /** Tokens that are limited otherwise. */
  confined: z.array(ConfinedToken).optional(),
  /** Client certificates. They are public, so no version may find them among the hashes of secrets. */
  certified: z.array(CertifiedToken).optional(),
  accounts: z.array(AccountToken).optional(),
  requiresSecondFactor: z.boolean().optional(),
  /** It also holds `makers`, since a CA holder of the previous release keeps unknown fields only here. */
  loginRules: LoginRules.extend({ makers: z.record(z.string(), z.array(z.string())).optional() }).optional(),
  teams: z.array(Team.optional().catch(undefined)).optional(),
  revoked: z.array(RevokedHost),
  /** Ignored if a later version has changed it: the rest of the list still counts. */
  oidc: Oidc.optional().catch(undefined),
  /** Likewise. */
  devices: z.array(z.string()).optional().catch(undefined),
  snapshotQuotas: z.array(z.string()).optional().catch(undefined),
  ca: CaState.optional().catch(undefined),
  /** Kept as it is, so that a change of tokens loses nothing of a later version. */
  secrets: z.unknown().optional(),
});

/** Who has access to the cluster. */
export interface AccessList {
  readonly number: number;
  /** The ids of the latest changes. A writer that was overtaken learns from them whether it succeeded. */
  readonly writes?: readonly string[];
  readonly tokens: readonly StoredToken[];
  readonly teams?: readonly StoredTeam[] | undefined;
  /**
   * The IDs of the credentials that a token or an invitation stems from, by the ID of the token or the hash
   * of the invitation. See made_credentials.ts.
   */
  readonly makers?: Readonly<Record<string, readonly string[]>> | undefined;
  readonly revoked: readonly RevokedHost[];
  /** Whether browsers are refused API tokens, which have no second factor. */
  readonly requiresSecondFactor?: boolean | undefined;
  readonly loginRules?: LoginRules | undefined;
  /** Undefined if people cannot log in by OpenID Connect. */
  readonly oidc?: OidcSettings | undefined;
  /** Patterns of the block devices that VMs may use on every host. */
  readonly devices?: readonly string[] | undefined;
  /** The holders of the disk quotas that count snapshots, see disk_quotas.ts. */
  readonly snapshotQuotas?: readonly string[] | undefined;
  readonly ca?: CaState | undefined;
  /** The encrypted secrets of the cluster, which lib/secrets reads. Undefined if there are none. */
  readonly secrets?: unknown;
}

const Signed = z.object({
  format: z.int(),
  /** The list as JSON text: exactly the text that is signed. */
  list: z.string(),
  signature: z.base64(),
});

/**
 * Writes a list with the signature of the cluster's authority.
 * @param key the private key of the authority: PKCS #8 as PEM
 */
export function signList(list: AccessList, cluster: string, key: string): string {
  const { tokens = [], limited = [], confined = [], certified, accounts } = Object.groupBy(
    list.tokens,
    kindOf,
  );
  const oidc = list.oidc && storedOidc(list.oidc);
  const { makers, ...rest } = list;
  const loginRules = makers ? { ...list.loginRules, makers } : list.loginRules;
  const text = JSON.stringify(
    { cluster, ...rest, tokens, limited, confined, certified, accounts, oidc, loginRules },
    // A scope is stored without these fields if they are false.
    (key, value) => (key === "private" || key === "file_restore") && value === false ? undefined : value,
  );
  const signature = sign("sha256", bytesOf(text), key).toString("base64");
  return JSON.stringify({ format: FORMAT, list: text, signature }) + "\n";
}

/**
 * Reads a list that an authority of this cluster has signed. Nothing in it is looked at before the signature
 * has been checked.
 * @throws VirtxError invalid
 */
export function readSignedList(
  text: string,
  { trusted, cluster }: Pick<Credentials, "trusted" | "cluster">,
): AccessList {
  const signed = Signed.safeParse(parseIfJson(text)).data;
  if (signed === undefined) throw invalid("it is damaged");
  if (signed.format > FORMAT) {
    throw invalid(`it has format ${signed.format}, and this virtxd knows ${FORMAT}`);
  }
  if (!isSignedBy(trusted, signed)) throw invalid("the cluster CA has not signed it");
  const list = List.safeParse(parseIfJson(signed.list)).data;
  if (list === undefined) throw invalid("this version cannot read it");
  if (list.cluster !== cluster) throw invalid("it belongs to another cluster");
  const { number, tokens, limited = [], confined = [], certified = [], revoked, oidc, devices } = list;
  const { makers, ...loginRules } = list.loginRules ?? {};
  const known = [...confined, ...certified, ...list.accounts ?? []].filter((token) => token !== undefined);
  return {
    number,
    tokens: [...tokens, ...limited, ...known],
    revoked,
    ...(list.writes && { writes: list.writes }),
    ...(list.teams && { teams: list.teams.filter((team) => team !== undefined) }),
    ...(makers && { makers }),
    ...(list.requiresSecondFactor && { requiresSecondFactor: true }),
    ...(Object.keys(loginRules).length > 0 && { loginRules }),
    ...(oidc && { oidc }),
    ...(devices && { devices }),
    ...(list.snapshotQuotas && { snapshotQuotas: list.snapshotQuotas }),
    ...(list.ca && { ca: list.ca }),
    ...(list.secrets !== undefined && { secrets: list.secrets }),
  };
}

/** The part of the list that has a token. */
function kindOf(
  { scope, certificate, account, team }: StoredToken,
): "tokens" | "limited" | "confined" | "certified" | "accounts" {
  if (account !== undefined) return "accounts";
  if (certificate !== undefined) return "certified";
  if (scope === undefined) return "tokens";
  if (hasGrants(scope) || team !== undefined) return "confined";
  return scope.hosts === undefined && scope.limits === undefined && !scope.private ? "limited" : "confined";
}

function storedOidc(settings: OidcSettings): object {
  const { groups = [], ...newer } = Object.groupBy(
    settings.groups ?? [],
    ({ scope }) => hasGrants(scope) ? "grantedGroups" : scope.private ? "privateGroups" : "groups",
  );
  return Object.keys(newer).length > 0 ? { ...settings, groups, ...newer } : settings;
}

/**
 * Whether a list is complete, but signed by none of these authorities. The cluster may have a new one by
 * now.
 * @param trusted their certificates, as PEM
 */
export function isForeign(text: string, trusted: string): boolean {
  const signed = Signed.safeParse(parseIfJson(text)).data;
  return signed !== undefined && !isSignedBy(trusted, signed);
}

function isSignedBy(trusted: string, { list, signature }: z.output<typeof Signed>): boolean {
  const bytes = Buffer.from(signature, "base64");
  return pemBlocks(trusted).some((pem) =>
    verify("sha256", bytesOf(list), new X509Certificate(pem).publicKey, bytes)
  );
}

function bytesOf(list: string): Uint8Array {
  return new TextEncoder().encode(CONTEXT + list);
}

function invalid(reason: string): VirtxError {
  return new VirtxError("invalid", reason);
}
