// SPDX-License-Identifier: GPL-2.0-or-later
import { readAuthorities } from "../client/authority.ts";
import { isTooOld, PREVIOUS_VERSION } from "../model/cluster/previous_release.ts";
import { VirtxError } from "../model/error.ts";
import { PROBE_PATH } from "../peers/peer_client.ts";
import { fetchPublic, postPublic } from "../peers/public_request.ts";
import { fingerprintOf } from "../pki/join_token.ts";
import { formatAddress, parseAddress, type SocketAddress, unbracketed } from "../std/address.ts";
import { parse } from "../wire/check.ts";
import { JOIN_PATH, type JoinAnswer, JoinAnswerSchema, type JoinRequest } from "../wire/joining.ts";
import * as z from "../wire/zod.ts";

/** The port of the API. */
const PORT = 8080;

/** The authority of a cluster, as one of its hosts presents it. */
export interface FoundAuthority {
  /** PEM. */
  readonly certificate: string;
  /** The clock of that host, UTC milliseconds, or undefined if it does not tell. */
  readonly now: number | undefined;
}

/** Reads `address` or `address:port`. */
export function joinAddress(text: string): SocketAddress {
  return parseAddress(text) ?? { hostname: unbracketed(text), port: PORT };
}

/**
 * Finds the authority with this fingerprint at a host of the cluster. Until then nothing is known of that
 * host, so its certificate is not checked, and nothing secret is sent.
 * @throws VirtxError unreachable; denied if the host belongs to another cluster, or is none of a cluster
 */
export async function findAuthority(at: SocketAddress, fingerprint: Uint8Array): Promise<FoundAuthority> {
  const { certificates, now } = await readAuthorities(at);
  const wanted = Buffer.from(fingerprint);
  const certificate = certificates.find((pem) => wanted.equals(fingerprintOf(pem)));
  if (certificate === undefined) {
    throw new VirtxError(
      "denied",
      `The token was not issued by the cluster of ${formatAddress(at)}: is the address right, and the ` +
        "token complete?",
    );
  }
  if (certificate !== certificates[0]) { // the one that signs, and so also the certificate of that host
    throw new VirtxError(
      "denied",
      "The cluster's CA has changed since the token was issued: run virtx host invite again",
    );
  }
  return { certificate, now };
}

/**
 * Refuses a host whose virtxd is too old, before that uses up the token and issues a certificate.
 * @throws VirtxError unavailable, unreachable, invalid
 */
export async function requireRecentVersion(at: SocketAddress, authority: string): Promise<void> {
  const address = formatAddress(at);
  const what = `Cannot join the cluster at ${address}`;
  const answer = await fetchPublic(`https://${address}${PROBE_PATH}`, authority, what);
  const { version } = parse(z.object({ version: z.string() }), answer, "the answer of the cluster");
  if (!isTooOld(version)) return;
  throw new VirtxError(
    "unavailable",
    `${what}: its virtxd ${version} is too old, and nothing was changed. Upgrade the cluster to ` +
      `${PREVIOUS_VERSION} first, or stop virtxd on all its hosts and upgrade them together`,
  );
}

/**
 * Asks a host to admit this one.
 * @param authority the certificate that the host's own has to be signed by
 * @throws VirtxError unreachable, timeout, invalid; the errors that the host answers with
 */
export async function requestAdmission(
  at: SocketAddress,
  authority: string,
  request: JoinRequest,
): Promise<JoinAnswer> {
  const what = `Cannot join the cluster at ${formatAddress(at)}`;
  const answer = await postPublic(`https://${formatAddress(at)}${JOIN_PATH}`, authority, request, what);
  return parse(JoinAnswerSchema, answer, "the answer of the cluster");
}
