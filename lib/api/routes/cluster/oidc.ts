// SPDX-License-Identifier: GPL-2.0-or-later
import { respondJson } from "../../../http/respond.ts";
import { OIDC_SETTINGS } from "../../../model/access/kinds.ts";
import type { OidcGroupOptions, OidcOptions } from "../../../model/api.gen.ts";
import { DRY_RUN, type Mode, type SetMode } from "../../../model/dry_run.ts";
import { VirtxError } from "../../../model/error.ts";
import type { OidcSettings } from "../../../model/access/oidc.ts";
import { ROLES } from "../../../model/access/principal.ts";
import { msg } from "../../../model/message.ts";
import type { OidcSecret } from "../../../secrets/oidc_secret.ts";
import { byName } from "../../../std/by_name.ts";
import {
  DeviceAnswerSchema,
  DeviceRelaySchema,
  OidcClientSchema,
  OidcOptionsSchema,
  OidcSchema,
} from "../../../wire/oidc.ts";
import { OidcGroupOptionsSchema } from "../../../wire/tokens.ts";
import { teamCalled } from "../../../access/team_members.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { IF_NONE_MATCH } from "../../pipeline/if_match.ts";
import { addObjectChange, ETAG, tagged } from "../../pipeline/object_change.ts";
import { type AccessUseCases, requireSecured } from "./tokens.ts";
import type { NetworkGrants } from "../../pipeline/network_grants.ts";

/** Operations on the issuer whose people can use the cluster. */
export function addOidcOperations(
  endpoints: Endpoints,
  o: {
    /** Undefined if the cluster is not secured. */
    readonly access: AccessUseCases | undefined;
    readonly secret: OidcSecret | undefined;
    readonly grants: NetworkGrants;
    /** See addTokenOperations. */
    readonly signer: () => string | undefined;
  },
): void {
  const settings = (): OidcSettings => existing(o.access?.oidc);
  const change = (edit: (now: OidcSettings | undefined) => OidcSettings, mode?: Mode): Promise<void> =>
    requireSecured(o.access, "let users log in").changeOidc((now) => checked(edit(now)), mode);
  const setSettings = (next: OidcSettings, mode?: Mode): Promise<void> =>
    change((now) => {
      const groups = now?.issuer === next.issuer && now.claim === next.claim ? now.groups : undefined;
      return { ...groups && { groups }, ...next };
    }, mode);
  const locate = async ({ issuer, keys }: OidcOptions): Promise<Pick<OidcSettings, "issuer" | "keys">> => {
    if (keys !== undefined) return { issuer, keys };
    requireSecured(o.access, "let users log in");
    const { discoverIssuer } = await import("../../../client/issuer.ts");
    const found = await discoverIssuer(issuer, new AbortController().signal); // it has a time limit of its own
    return { issuer: found.issuer, keys: found.keys };
  };
  const set = async ({ client_secret: value, ...options }: OidcOptions, by: string, mode: Mode = {}) => {
    await o.grants.requireGrantable(...options.groups?.map(({ scope }) => scope) ?? []);
    const next = { ...options, ...await locate(options) };
    if (value) {
      await setSettings(next, { ...mode, ...DRY_RUN });
      // First, so that the new client never lacks it.
      await requireSecured(o.secret, "keep a client secret").set(next, value, by, mode);
    }
    await setSettings(next, mode);
    if (!mode.isDryRun) await o.secret?.keepOnly(value === "" ? undefined : next);
  };
  const setGroup = (name: string, grant: OidcGroupOptions | undefined, mode?: SetMode): Promise<void> =>
    change((now) => {
      const { groups = [], ...rest } = existing(now), others = groups.filter((group) => group.name !== name);
      if (!grant && others.length === groups.length) {
        throw new VirtxError("not_found", `there is no group "${name}"`);
      }
      if (mode?.mustBeNew && others.length < groups.length) {
        throw new VirtxError("already_exists", `the group "${name}" already exists`);
      }
      if (!grant) return { ...rest, groups: others };
      const scope = grant.scope ?? teamCalled({ teams: o.access?.teams }, grant.team ?? "").scope;
      return { ...rest, groups: [...others, { name, ...grant, scope }].sort(byName) };
    }, mode);
  const catchUp = async () => await o.access?.refresh();

  endpoints.add({
    id: "OidcClient",
    access: "public",
    method: "get",
    path: "/oidc/client",
    tag: "Tokens",
    summary: "Get the OpenID Connect identity provider at which users log in",
    description: "Its ID tokens for this client are accepted like tokens of the cluster.",
    answers: { 200: { description: "The issuer URL and the client id", schema: OidcClientSchema } },
    failures: ["not_found"],
  }, () => {
    const { issuer, client, claim } = settings();
    const confidential = o.secret?.has({ issuer, client });
    return respondJson(200, { issuer, client, claim, ...confidential && { confidential } });
  });

  endpoints.add({
    id: "OidcDevice",
    access: "public",
    method: "post",
    path: "/oidc/device",
    tag: "Tokens",
    summary: "Send a step of the device flow to the identity provider, with the client secret",
    readsOnly: true, // otherwise strangers could fill the audit trail
    body: {
      schema: DeviceRelaySchema,
      example: {
        issuer: "https://id.example.org/main",
        client: "virtx",
        step: "renew",
        code: "r",
      },
    },
    answers: {
      200: { description: "The provider's answer, also if it refuses", schema: DeviceAnswerSchema },
    },
    failures: ["not_found", "unavailable", "unreachable", "timeout"],
  }, async ({ body }) => {
    const flow = await o.access?.logins.codeFlow();
    const { issuer, client } = settings();
    // Another provider must not get the refresh token.
    const answer = body.issuer === issuer && body.client === client
      ? await flow?.relay(body)
      : { error: "invalid_client", error_description: "the cluster has another identity provider now" };
    return respondJson(200, DeviceAnswerSchema.safeParse(answer).data ?? {});
  });

  endpoints.add({
    id: "OidcGet",
    access: "admin",
    method: "get",
    path: "/oidc",
    tag: "Tokens",
    summary: "Get the OpenID Connect identity provider and its role mapping",
    answers: { 200: { description: "The settings", schema: OidcSchema, headers: ETAG } },
    failures: ["not_found"],
  }, () => tagged(settings()));

  addObjectChange(endpoints, {
    id: "OidcSet",
    access: "admin",
    method: "put",
    path: "/oidc",
    tag: "Tokens",
    summary: "Set up single sign-on with an OpenID Connect identity provider",
    description: "This replaces earlier settings, on all hosts within 5 s.",
    body: {
      schema: OidcOptionsSchema,
      example: {
        issuer: "https://id.example.org/main",
        keys: "https://id.example.org/main/keys",
        client: "virtx",
        claim: "groups",
        roles: { viewer: ["staff"], operator: ["dev"], admin: ["ops"] },
      },
    },
    answers: { 204: { description: "The settings are stored" } },
    at: o.signer,
    catchUp,
    target: ({ body }) => body.issuer,
    failures: ["unimplemented", "storage", "unavailable", "unreachable", "timeout"],
    kind: OIDC_SETTINGS,
  }, ({ body }, mode, user) => set(body, user, mode));

  addObjectChange(endpoints, {
    id: "OidcRemove",
    access: "admin",
    method: "delete",
    path: "/oidc",
    tag: "Tokens",
    summary: "Remove the OpenID Connect identity provider",
    description: "Within 5 s no host accepts its tokens any more, and their event streams and consoles end.",
    answers: { 204: { description: "The identity provider was removed" } },
    at: o.signer,
    catchUp,
    failures: ["unimplemented", "storage", "unavailable", "timeout"],
    kind: OIDC_SETTINGS,
  }, async (_input, mode) => {
    await requireSecured(o.access, "remove the identity provider").changeOidc(undefined, mode);
    if (!mode.isDryRun) await o.secret?.keepOnly(undefined);
  });

  const group = {
    access: "admin",
    path: "/oidc/groups/{name}",
    tag: "Tokens",
    answers: { 204: { description: "All hosts enforce it within 5 s" } },
    at: o.signer,
    catchUp,
    failures: ["not_found", "unimplemented", "storage", "unavailable", "timeout"],
  } as const;

  addObjectChange(endpoints, {
    ...group,
    id: "OidcGroupSet",
    method: "put",
    summary: "Give a group of the identity provider a scope and quotas",
    body: { schema: OidcGroupOptionsSchema, example: { role: "operator", scope: { name: "web*" } } },
    headers: IF_NONE_MATCH,
    kind: OIDC_SETTINGS,
  }, async ({ name, body }, mode) => {
    await o.grants.requireGrantable(body.scope);
    await setGroup(name, body, mode);
  });

  addObjectChange(endpoints, {
    ...group,
    id: "OidcGroupRemove",
    method: "delete",
    summary: "Remove the access of a scoped group",
    kind: OIDC_SETTINGS,
  }, ({ name }, mode) => setGroup(name, undefined, mode));
}

function existing(settings: OidcSettings | undefined): OidcSettings {
  if (settings) return settings;
  throw new VirtxError(
    "not_found",
    msg`The cluster has no OpenID Connect identity provider; configure one with [virtx oidc set]`,
  );
}

/** @throws VirtxError invalid: there are too many groups, or a scope would have no effect */
function checked(settings: OidcSettings): OidcSettings {
  const [issue] = OidcSchema.safeParse(settings).error?.issues ?? [];
  if (issue) throw new VirtxError("invalid", `${issue.path.join(".")}: ${issue.message}`);
  for (const { name, role } of settings.groups ?? []) {
    const wider = ROLES.slice(ROLES.indexOf(role)).find((role) => settings.roles[role].includes(name));
    if (wider) {
      throw new VirtxError("invalid", `"${name}" cannot have both a scope and the unscoped role ${wider}`);
    }
  }
  return settings;
}
