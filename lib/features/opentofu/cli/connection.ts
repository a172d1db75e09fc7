// SPDX-License-Identifier: GPL-2.0-or-later
/** The provider's own settings, which choose the cluster. */
import { requireNone } from "../../../cli/apply/kind.ts";
import { environmentAuthorities } from "../../../cli/config/environment.ts";
import { openCluster, trustOnlyGivenAuthorities } from "../../../cli/config/servers.ts";
import type { Context } from "../../../cli/core/command.ts";
import { Cluster } from "../../../client/cluster.ts";
import { parseEndpoints } from "../../../client/endpoint.ts";
import { Server } from "../../../client/server.ts";
import { pemBlocks } from "../../../pki/pem.ts";
import { isKnown, type Values } from "./protocol/values.ts";
import type { Block } from "./schema/block.ts";

export const PROVIDER_BLOCK: Block = {
  description: "Without settings, it uses the same cluster and credentials as the CLI",
  attributes: [
    {
      name: "profile",
      type: "string",
      description: "A profile of virtx. Default: VIRTX_PROFILE, or the default one",
    },
    {
      name: "server",
      type: "string",
      description: "Hosts, separated by commas. Default: VIRTX_API_SERVER, or the profile's",
    },
    { name: "token", type: "string", isSensitive: true, description: "An API token, instead of a profile" },
    { name: "ca_certificate", type: "string", description: "With token: the cluster's CA, as PEM" },
  ],
  blocks: [],
};

/** Nothing is sent yet. Dispose its server after use. @throws VirtxError invalid */
export async function connect(settings: Values, { env, version, signal }: Context): Promise<Cluster> {
  const refuse = (field: string, message: string): void => requireNone([{ field, message }]);
  const setting = (name: string): string | undefined => {
    const value = settings[name] ?? "";
    if (!isKnown(value)) refuse(name, "must be known during the plan");
    return String(value) || undefined;
  };
  const profile = setting("profile");
  const servers = setting("server");
  const certificate = setting("ca_certificate");
  const token = (setting("token") ?? (certificate && env("VIRTX_TOKEN")))?.trim();
  if (token === undefined) {
    if (certificate !== undefined) refuse("ca_certificate", "is only used with a token");
    return await openCluster({ servers, profile, env, version, signal, renews: true, onWarning: () => {} });
  }

  if (profile !== undefined) refuse("profile", "cannot be combined with a token");
  if (!/^[!-~]+$/.test(token)) refuse("token", "is not an API token");
  const authorities = certificate ?? await environmentAuthorities(env);
  if (pemBlocks(authorities).length === 0) {
    refuse("ca_certificate", "must be the cluster's CA certificate, as PEM");
  }
  const endpoints = parseEndpoints(servers ?? env("VIRTX_API_SERVER") ?? "", "https");
  // On a host's socket the token would be ignored, and its scope with it.
  if (endpoints.length === 0 || endpoints.some((endpoint) => !endpoint.startsWith("https:"))) {
    refuse("server", "must name hosts that are reached by HTTPS, if a token is set");
  }
  trustOnlyGivenAuthorities();
  const headers = { "user-agent": `virtx/${version}` };
  return new Cluster(
    new Server({ endpoints, signal, headers, credentials: { token, authorities }, refusesTooOld: true }),
  );
}
