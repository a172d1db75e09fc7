// SPDX-License-Identifier: GPL-2.0-or-later
import { Cluster, type DeletedVmSource } from "../../client/cluster.ts";
import { type Credentials, schemeFor } from "../../client/credentials.ts";
import { DEFAULT_ENDPOINTS, parseEndpoints } from "../../client/endpoint.ts";
import type { PrefixGuard } from "../../client/resolve.ts";
import { Server, type ServerOptions } from "../../client/server.ts";
import { VirtxError } from "../../model/error.ts";
import { IS_WINDOWS } from "../../posix/platform.ts";
import { readCredentials } from "./credentials.ts";
import { configPath, configPathIfAny } from "./paths.ts";

export interface ChoiceOptions {
  /** --server. */
  readonly servers: string | undefined;
  /** --profile. */
  readonly profile: string | undefined;
  readonly env: (name: string) => string | undefined;
}

export interface OpenOptions extends ChoiceOptions {
  /** Version of this program. */
  readonly version: string;
  readonly signal: AbortSignal;
  /** See ServerOptions. */
  readonly onWarning: (text: string) => void;
  readonly onEffects?: ServerOptions["onEffects"];
  /** Whether there is time to get a new token from the issuer. */
  readonly renews?: boolean;
  /** Whether changes fail at once if their VM is busy. */
  readonly noWait?: boolean;
  /** See Cluster. */
  readonly guard?: PrefixGuard | undefined;
  readonly deletedVmSources?: readonly DeletedVmSource[];
}

/** The servers to ask, and what decided it. */
export interface Choice {
  readonly endpoints: readonly string[];
  /** "--server", "profile lab", "this host". */
  readonly because: string;
  /** The credentials of the profile, if it has any. */
  readonly credentials?: Credentials | undefined;
  /** The name of the profile that has these credentials. */
  readonly profile?: string | undefined;
}

/**
 * Opens the cluster that the user means; see {@link choose}. Nothing is sent yet. Dispose its server after
 * use.
 * @throws VirtxError invalid
 */
export async function openCluster(o: OpenOptions): Promise<Cluster> {
  const { endpoints, profile, credentials } = await choose(o);
  if (IS_WINDOWS && endpoints.some((endpoint) => endpoint.startsWith("unix:"))) {
    throw new VirtxError("login_needed", "No server is configured: run virtx login HOST");
  }
  if (credentials !== undefined) trustOnlyGivenAuthorities();
  // Scripts have long set VIRTX_TOKEN for curl or Ansible, so alone it must not change who the client is.
  const token = o.profile === undefined && o.env("VIRTX_TOKEN")?.trim();
  if (token && token !== credentials?.token) o.onWarning("VIRTX_TOKEN is ignored without VIRTX_CA_CERT");
  const headers = { "user-agent": `virtx/${o.version}` };
  const renew = async (refused: Credentials) => {
    if (!o.renews || profile === undefined || refused.token === undefined) return undefined;
    const { renewed } = await import("./renewal.ts");
    return await renewed(configPath(o.env), profile, refused, endpoints);
  };
  return new Cluster(
    new Server({
      endpoints,
      signal: o.signal,
      headers,
      credentials,
      renew,
      refusesTooOld: true,
      onWarning: o.onWarning,
      onEffects: o.onEffects,
      waitsIfBusy: !o.noWait,
    }),
    o.guard,
    o.deletedVmSources,
  );
}

/**
 * Makes the runtime trust no public authorities, so that none of them can get at the token. It reads the
 * variable at its first connection by TLS.
 */
export function trustOnlyGivenAuthorities(): void {
  Deno.env.set("DENO_TLS_CA_STORE", "");
}

/**
 * Chooses the servers by --server, --profile, VIRTX_API_SERVER, VIRTX_PROFILE and the default profile, in
 * this order. Without any of them it is this host's own server. The credentials are those of the profile,
 * even if the servers are not. VIRTX_TOKEN with VIRTX_CA_CERT replaces every profile but that of --profile.
 */
export async function choose({ servers, profile, env }: ChoiceOptions): Promise<Choice> {
  const variable = profile === undefined ? env("VIRTX_API_SERVER") || undefined : undefined;
  const [given, because] = servers === undefined ? [variable, "VIRTX_API_SERVER"] : [servers, "--server"];
  if (profile === undefined && env("VIRTX_CA_CERT")) {
    const { environmentLogin } = await import("./environment.ts");
    return { ...await environmentLogin(env, given), because: `${because}, with VIRTX_TOKEN` };
  }
  const named = profile ?? (env("VIRTX_PROFILE") || undefined);
  const path = configPathIfAny(env);
  // The TOML library is only loaded if there is a file to read.
  if (path === undefined || !await exists(path)) {
    if (given !== undefined) return { endpoints: parseEndpoints(given), because };
    if (named === undefined) return OWN;
  }
  const { profileOf, readProfiles } = await import("./profiles.ts");
  const config = configPath(env);
  const profiles = await readProfiles(config);
  const name = named ?? profiles.default;
  const credentials = name === undefined ? undefined : await readCredentials(config, name);
  const scheme = schemeFor(credentials);
  const owner = credentials && name;
  if (given !== undefined) {
    return { endpoints: parseEndpoints(given, scheme), because, credentials, profile: owner };
  }
  if (name === undefined) return OWN;
  return {
    endpoints: profileOf(profiles, name, config).servers.flatMap((server) => parseEndpoints(server, scheme)),
    because: `profile ${name}`,
    credentials,
    profile: owner,
  };
}

const OWN: Choice = { endpoints: DEFAULT_ENDPOINTS, because: "this host" };

async function exists(path: string): Promise<boolean> {
  try {
    await Deno.stat(path);
    return true;
  } catch {
    return false;
  }
}
