// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Pairs with another cluster, and connects to it. An invitation has a secret and the fingerprint of the
 * inviting cluster's CA. Remotes and vaults both begin that way.
 */
import { timingSafeEqual, type X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import type { TLSSocket } from "node:tls";
import { readAuthorities } from "../client/authority.ts";
import type { Peer } from "../cluster/members/ports.ts";
import { PREVIOUS_VERSION } from "../model/cluster/previous_release.ts";
import { VirtxError } from "../model/error.ts";
import { type MessageLike, msg, safe } from "../model/message.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { readHostCertificate, scopeOf } from "../pki/host_certificate.ts";
import { fingerprintOf } from "../pki/join_token.ts";
import { TrustedAuthorities } from "../pki/trusted_authorities.ts";
import { formatAddress, parseAddress } from "../std/address.ts";
import { sha256 } from "../std/sha256.ts";
import { openChecked } from "./secure_channel.ts";

const CA_TIMEOUT_MS = 15_000;

/** What {@link apiAddressOf} needs to know of this cluster. */
export interface OwnAddresses {
  readonly hostUuid: string;
  readonly cluster: { member(host: string): { readonly peer: Peer } | undefined };
  readonly credentials?: CurrentCredentials | undefined;
  /** The port at which this host listens to the network. */
  readonly apiPort?: number | undefined;
}

/**
 * Opens connections on which nothing is sent before the other end has proved to be a host of the cluster. The
 * address need not be in the certificate, so there may be NAT between the sites.
 * @param authorities the only CAs that are trusted, as PEM
 */
export function connectorTo(address: string, authorities: string): () => TLSSocket {
  const { hostname: host = "", port = 0 } = parseAddress(address) ?? {};
  const trusted = new TrustedAuthorities(authorities);
  // A host shows its site's certificate to clients that ask for one of the names in that.
  const name = isIP(host) ? {} : { servername: "remote.invalid" };
  const options = { host, port, ca: authorities, minVersion: "TLSv1.3", ...name } as const;
  return () => openChecked(options, (found) => whyUntrusted(found, trusted));
}

function whyUntrusted(
  certificate: X509Certificate | undefined,
  trusted: TrustedAuthorities,
): Error | undefined {
  if (!certificate || !trusted.vouchFor(certificate, Date.now())) {
    return new Error("its certificate is not trusted");
  }
  try {
    readHostCertificate(new Uint8Array(certificate.raw));
  } catch {
    return new Error("its certificate is not that of a host");
  }
}

/** The fingerprint of a CA, as invitations have it. */
export function fingerprintText(certificate: string): string {
  return fingerprintOf(certificate).reduce((text, byte) => text + byte.toString(16).padStart(2, "0"), "");
}

/** Fetches the CA that an invitation names. @throws VirtxError conflict: the cluster has another */
export async function fetchCa(address: string, fingerprint: string): Promise<string> {
  const at = parseAddress(address);
  const { certificates = [] } = at ? await readAuthorities(at, AbortSignal.timeout(CA_TIMEOUT_MS)) : {};
  const ca = certificates.find((certificate) => fingerprintText(certificate) === fingerprint);
  if (ca) return ca;
  throw new VirtxError("conflict", `The token was not issued by the cluster at ${address}`);
}

/**
 * The refusal of a cluster that is older than the previous release. It is no `unreachable`, which would let a
 * VM start or a replica be promoted as if that cluster were down.
 * @param who that cluster, as the reader of the message knows it
 */
export function tooOldError(who: MessageLike): VirtxError {
  const version = safe(PREVIOUS_VERSION);
  return new VirtxError(
    "conflict",
    msg`${who} runs a virtxd older than ${version}; upgrade all of its hosts to ${version} first`,
  );
}

/** Compares in constant time. */
export function isDigestOf(secret: string, digest: string | undefined): boolean {
  const encoder = new TextEncoder();
  return digest !== undefined && timingSafeEqual(encoder.encode(sha256(secret)), encoder.encode(digest));
}

/**
 * Where another cluster reaches one of our hosts, unless there is NAT.
 * @param flag by which the user can give the address instead
 * @throws VirtxError conflict
 */
export function apiAddressOf(
  { hostUuid, cluster, credentials, apiPort: port }: OwnAddresses,
  host: string,
  flag: string,
): string {
  const peer = cluster.member(host)?.peer;
  if (peer) return formatAddress({ hostname: peer.address, port: peer.port });
  const [hostname] = credentials ? scopeOf(credentials.current.certificate).addresses : [];
  if (host === hostUuid && hostname && port) return formatAddress({ hostname, port });
  throw new VirtxError("conflict", `The address of this cluster is not known; give it with ${flag}`);
}
