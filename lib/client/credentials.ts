// SPDX-License-Identifier: GPL-2.0-or-later
import type { ClientIdentity } from "../http/transport.ts";
import type { Scheme } from "./endpoint.ts";

/** What a client needs to talk to the hosts of a secured cluster. */
export interface Credentials {
  /**
   * The certificates of the cluster's authorities, as PEM. They are in the chain of every host's certificate.
   */
  readonly authorities: string;
  /** The user has either this or an identity. */
  readonly token?: string | undefined;
  readonly identity?: ClientIdentity | undefined;
  /** The environment variable that the token is from, for messages. */
  readonly variable?: string;
}

/** Adds the token to the headers for an endpoint, if only a host of the cluster can read it there. */
export function withToken(
  headers: Readonly<Record<string, string>>,
  endpoint: string,
  credentials: Credentials | undefined,
): Readonly<Record<string, string>> {
  if (credentials?.token === undefined || !endpoint.startsWith("https:")) return headers;
  return { ...headers, authorization: `Bearer ${credentials.token}` };
}

/** How servers are asked whose addresses do not say it. */
export function schemeFor(credentials: Credentials | undefined): Scheme {
  return credentials === undefined ? "http" : "https";
}
