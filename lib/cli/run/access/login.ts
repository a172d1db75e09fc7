// SPDX-License-Identifier: GPL-2.0-or-later
import { idOfToken } from "../../../access/token.ts";
import { findByFingerprint, fingerprintText, readAuthorities } from "../../../client/authority.ts";
import { Cluster } from "../../../client/cluster.ts";
import type { Credentials } from "../../../client/credentials.ts";
import { parseEndpoint, shortEndpoint } from "../../../client/endpoint.ts";
import type { DeviceCode, IssuerLogin } from "../../../client/issuer_login.ts";
import { readAs } from "../../../client/read.ts";
import { requestFor } from "../../../client/routes.ts";
import { CERTIFICATE_REFUSED, Server } from "../../../client/server.ts";
import { ApiClient } from "../../../http/client.ts";
import type { ClientIdentity } from "../../../http/transport.ts";
import { displayName, isAccount } from "../../../model/access/principal.ts";
import type { OidcClient } from "../../../model/api.gen.ts";
import { isNotFound, VirtxError } from "../../../model/error.ts";
import { clusterOf } from "../../../pki/host_certificate.ts";
import { pemBlocks } from "../../../pki/pem.ts";
import { unbracketed } from "../../../std/address.ts";
import { delay } from "../../../std/delay.ts";
import { canAsk, confirm, readSecret } from "../../changes/prompt.ts";
import { knownAuthorities, writeCredentials } from "../../config/credentials.ts";
import { readIdentity } from "../../config/identity.ts";
import { configPath } from "../../config/paths.ts";
import { type Profiles, readProfiles, writeProfiles } from "../../config/profiles.ts";
import { trustOnlyGivenAuthorities } from "../../config/servers.ts";
import type { Context } from "../../core/command.ts";
import { ExitCode } from "../../core/exit_code.ts";
import type { Input } from "../../core/input.ts";
import { sanitize } from "../../output/sanitize.ts";

/** A token that was just made is valid on all hosts within 5 s. */
const ATTEMPTS = 7;
const PAUSE_MS = 1_000;

/** `login`. */
export async function run(context: Context, input: Input): Promise<ExitCode> {
  const { env, printer } = context;
  const server = input.required("server");
  const endpoint = parseEndpoint(server, "https");
  if (!endpoint.startsWith("https:")) {
    throw new VirtxError("invalid", `Tokens need TLS, which ${endpoint} does not use`);
  }
  if (input.string("user") !== undefined && (input.flag("with-token") || input.string("certificate"))) {
    throw new VirtxError("invalid", "--user goes with neither --with-token nor --certificate");
  }
  const identity = await identityIn(input);
  const config = configPath(env);
  const profiles = await readProfiles(config);
  const profile = input.string("profile") ?? (env("VIRTX_PROFILE") || profileFor(endpoint, profiles));
  const known = await knownAuthorities(config, profile);
  trustOnlyGivenAuthorities();
  const authority = await findAuthority(context, endpoint, {
    known,
    fingerprint: input.string("fingerprint"),
  });
  if (authority === undefined) return ExitCode.refused;
  const wantsToken = input.flag("with-token") || !canAsk(context);
  const hasName = input.string("user") !== undefined;
  const issuer = identity || wantsToken || hasName ? undefined : await issuerOf(context, endpoint, authority);
  const { token, renewal } = issuer ? await logInAt(context, issuer, endpoint, authority) : {
    token: identity ? undefined : await obtainToken(context, input, endpoint, authority),
    renewal: undefined,
  };
  const credentials = { authorities: authority, token, identity };
  const { name, role, authorities } = await tryOut(context, endpoint, credentials, issuer?.issuer);
  const shownName = isAccount(name) ? displayName(name) : name;
  await writeCredentials(config, profile, { ...credentials, authorities }, renewal);
  const isSameCluster = known === undefined ||
    pemBlocks(known).some((before) => clusterOf(before) === clusterOf(authority));
  const before = isSameCluster ? profiles.profiles.get(profile)?.servers ?? [] : [];
  const isThere = before.some((one) => parseEndpoint(one, "https") === endpoint);
  const servers = isThere ? before : [...before, server];
  const fallback = profiles.default ?? profile;
  await writeProfiles(config, {
    default: fallback,
    profiles: new Map(profiles.profiles).set(profile, { servers }),
  });

  const use = fallback === profile ? "" : `; use it with --profile ${sanitize(profile)}`;
  printer.done(
    { name, role, profile, server: endpoint },
    `${shortEndpoint(endpoint)}: logged in as ${sanitize(shownName)}, ${sanitize(role)}${use}`,
  );
  return ExitCode.ok;
}

/** @throws VirtxError invalid */
async function identityIn(input: Input): Promise<ClientIdentity | undefined> {
  const certificate = input.string("certificate"), key = input.string("key");
  if (certificate === undefined) {
    if (key === undefined) return undefined;
    throw new VirtxError("invalid", "--key needs --certificate");
  }
  if (input.flag("with-token")) {
    throw new VirtxError("invalid", "Use --certificate or --with-token, not both");
  }
  return await readIdentity(certificate, key ?? certificate);
}

/** The profile that has a server, or the name of a new one. */
function profileFor(endpoint: string, { profiles }: Profiles): string {
  for (const [name, { servers }] of profiles) {
    if (servers.some((server) => parseEndpoint(server, "https") === endpoint)) return name;
  }
  return new URL(endpoint).hostname;
}

/**
 * Finds the authority of the cluster that a server belongs to, and makes sure that it is the right one: it is
 * known from before, or has the right fingerprint, or the user confirms it. Undefined if the user does not.
 * @throws VirtxError unreachable, denied, invalid
 */
async function findAuthority(
  context: Context,
  endpoint: string,
  { known, fingerprint }: {
    readonly known: string | undefined;
    readonly fingerprint: string | undefined;
  },
): Promise<string | undefined> {
  const { err, signal } = context;
  const name = shortEndpoint(endpoint);
  const { hostname, port } = new URL(endpoint);
  const at = { hostname: unbracketed(hostname), port: Number(port || 443) };
  const { certificates } = await readAuthorities(at, signal);
  const [authority] = certificates; // the one that signs, and so also the certificate of that host
  if (fingerprint !== undefined) {
    const found = findByFingerprint(certificates, fingerprint);
    if (found !== undefined && found === authority) return found;
    throw new VirtxError(
      "denied",
      found === undefined
        ? `The CA of ${name} has a different fingerprint: it belongs to another cluster, or the ` +
          "connection is being intercepted"
        : `The CA of ${name} is being rotated: use the fingerprint that virtx token create prints now`,
    );
  }
  if (authority === undefined) throw new VirtxError("denied", `${name} does not belong to a secure cluster`);
  if (known?.includes(authority)) return authority;
  if (!canAsk(context)) {
    throw new VirtxError(
      "invalid",
      `Cannot verify ${name}: not a terminal; pass --fingerprint, as printed by virtx token create`,
    );
  }
  if (known !== undefined) {
    err.line(
      `${name} has a DIFFERENT CA than before: its cluster has a new one, or the connection is being ` +
        "intercepted.",
    );
  }
  err.line(`The CA of ${name} has the fingerprint\n  ${fingerprintText(authority)}`);
  return await confirm(
      context,
      "Does it match the one that virtx token create or virtx oidc set printed?",
      false,
    )
    ? authority
    : undefined;
}

/** @throws VirtxError invalid if what the user enters is no token */
async function obtainToken(
  context: Context,
  input: Input,
  endpoint: string,
  authorities: string,
): Promise<string> {
  const { signal, version } = context;
  const headers = { "user-agent": `virtx/${version}` };
  using server = new Server({
    endpoints: [endpoint],
    signal,
    headers,
    credentials: { authorities },
    refusesTooOld: true,
  });
  for (const method of input.flag("with-token") ? [] : context.loginMethods) {
    const token = await method(context, input, new Cluster(server));
    if (token !== undefined) return token;
  }
  const question = `Token for ${shortEndpoint(endpoint)}: `;
  const token = (await readSecret(context, question)).trim();
  if (idOfToken(token) !== undefined) return token;
  throw new VirtxError("invalid", "That is not a complete token; create one with virtx token create");
}

/** Where people log in who use the cluster of a server. Undefined if they need a token. */
async function issuerOf(
  { signal }: Context,
  endpoint: string,
  authorities: string,
): Promise<OidcClient | undefined> {
  using client = new ApiClient({ address: endpoint, authorities });
  try {
    const { method, path } = requestFor("GET /oidc/client");
    return readAs("OidcClient", (await client.request(method, path, undefined, { signal })).body);
  } catch (error) {
    if (isNotFound(error)) return undefined;
    throw error;
  }
}

/** Logs the user in at an issuer. */
async function logInAt(
  { err, signal }: Context,
  { issuer, client, claim, confidential }: OidcClient,
  endpoint: string,
  authorities: string,
): Promise<IssuerLogin> {
  const { discoverIssuer } = await import("../../../client/issuer.ts");
  const { logInByDevice } = await import("../../../client/issuer_login.ts");
  const { relayAt } = await import("../../../client/issuer_relay.ts");
  const relay = confidential ? relayAt([endpoint], authorities) : undefined;
  const show = ({ url, code }: DeviceCode) => {
    err.line(`Open this page in a browser, on any machine, and enter the code ${sanitize(code)}:`);
    err.line(`  ${sanitize(url)}`);
  };
  return await logInByDevice(await discoverIssuer(issuer, signal), { client, claim, relay, show, signal });
}

/**
 * Asks the server who this is, and for the certificates of all authorities of its cluster.
 * @param issuer the issuer of the token, if it is not from the cluster
 * @throws VirtxError unauthenticated
 */
async function tryOut(
  { signal, version }: Context,
  endpoint: string,
  credentials: Credentials,
  issuer: string | undefined,
): Promise<{ readonly name: string; readonly role: string; readonly authorities: string }> {
  const headers = { "user-agent": `virtx/${version}` };
  using server = new Server({ endpoints: [endpoint], signal, headers, credentials });
  const cluster = new Cluster(server);
  for (let attempt = 1;; attempt++) {
    try {
      return { ...await cluster.call("GET /whoami"), authorities: await cluster.authorities() };
    } catch (error) {
      if (!(error instanceof VirtxError) || error.kind !== "unauthenticated") throw error;
      if (issuer === undefined && attempt < ATTEMPTS) {
        await delay(PAUSE_MS, signal);
        continue;
      }
      const host = shortEndpoint(endpoint);
      const why = credentials.identity
        ? `${host} does not accept the certificate: ${CERTIFICATE_REFUSED}`
        : issuer === undefined
        ? `${host} does not accept the token: it has expired or was revoked, or is for another cluster`
        : `${issuer} knows you, but ${host} does not let you in: your account has no role in this cluster ` +
          "(virtx oidc show), or that host cannot reach the identity provider. Its log says which";
      throw new VirtxError("unauthenticated", why);
    }
  }
}
