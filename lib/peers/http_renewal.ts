// SPDX-License-Identifier: GPL-2.0-or-later
import type { Peer } from "../cluster/members/ports.ts";
import type { Signers } from "../cluster/signers.ts";
import { isDefect } from "../diagnostics/defect.ts";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { NO_HOLDER } from "../pki/ca_state.ts";
import type { Credentials } from "../pki/credentials.ts";
import type { Issued } from "../pki/issued_certificates.ts";
import { lateRenewal, type ProvenRequest } from "../pki/proven_request.ts";
import type { RevocationLists } from "../pki/authority.ts";
import type { HostCertificates } from "../pki/signer.ts";
import {
  ACCESS_LIST_PATH,
  CA_KEY_PATH,
  CA_SERIALS_PATH,
  CaKeySchema,
  RevokedSerialsSchema,
  SignedAccessListSchema,
} from "../wire/ca.ts";
import { parse } from "../wire/check.ts";
import {
  CERTIFICATES_PATH,
  HostCertificatesSchema,
  LATE_RENEWAL_PATH,
  RevocationListsSchema,
  REVOCATIONS_PATH,
} from "../wire/joining.ts";
import { AUTHORITIES_PATH } from "../wire/recertification.ts";
import { SECRET_KEY_PATH, TPM_KEY_PATH } from "../wire/secrets.ts";
import { cannotAsk, type PeerClient, type PeerRequest, peerUrl } from "./peer_client.ts";
import { CERTIFICATE_MS, postPublic } from "./public_request.ts";

/** A holder that hangs must not delay a revocation for long. */
const SERIALS_MS = 2_000;
/** The longest access list, which has the cluster's secrets too. */
const ACCESS_LIST_MAX_BYTES = 16 * 1024 * 1024;
/** The other host asks for certificates, and then has libvirt use them. */
const ADOPTION_MS = 120_000;

/** How the holders of the CA are found and asked. */
interface ToSigner {
  readonly signers: Pick<Signers, "others">;
  readonly client: PeerClient;
}

/**
 * Asks for new certificates of this host.
 * @throws VirtxError unavailable if no host with the cluster's authority is active; its errors
 */
export async function requestRenewal(
  to: ToSigner,
  request: ProvenRequest,
): Promise<HostCertificates & { readonly trusted: string }> {
  const answer = await askSigner(to, {
    method: "POST",
    path: CERTIFICATES_PATH,
    body: JSON.stringify(request),
  });
  return parse(HostCertificatesSchema, answer, "the new certificates");
}

/** Like {@link requestRenewal}, for a host whose certificate has expired. */
export async function requestLateRenewal(
  to: Pick<ToSigner, "signers">,
  request: ProvenRequest,
  expired: Credentials,
): ReturnType<typeof requestRenewal> {
  const renewal = lateRenewal(request, expired);
  const answer = await tryEach(to, async (peer) => {
    const what = cannotAsk(peer, "a certificate");
    return await postPublic(peerUrl(peer) + LATE_RENEWAL_PATH, expired.trusted, renewal, what);
  });
  return parse(HostCertificatesSchema, answer, "the new certificates");
}

/** Asks another holder for the private key of a CA. @throws VirtxError */
export async function requestCaKey(client: PeerClient, peer: Peer, certificate: string): Promise<string> {
  const request = { method: "POST", path: CA_KEY_PATH, body: JSON.stringify({ certificate }) };
  return parse(CaKeySchema, await client.askJson(peer, request), "the CA key").key;
}

/** Asks another holder which revoked certificates it knows. @throws VirtxError */
export async function requestSerials(client: PeerClient, peer: Peer): Promise<Issued> {
  const answer = await client.askJson(peer, { path: CA_SERIALS_PATH, timeoutMs: SERIALS_MS });
  return parse(RevokedSerialsSchema, answer, "the revoked certificates").items;
}

/** Asks for the certificates of removed hosts. @throws VirtxError as {@link requestRenewal} */
export async function requestRevoked(to: ToSigner): Promise<RevocationLists> {
  const answer = await askSigner(to, { path: REVOCATIONS_PATH });
  return parse(RevocationListsSchema, answer, "the revoked certificates");
}

/**
 * Has another host trust exactly these authorities, and get its certificates from the first of them.
 * @param authorities PEM, one after the other
 * @throws VirtxError its errors
 */
export async function requestAdoption(client: PeerClient, peer: Peer, authorities: string): Promise<void> {
  await client.askJson(peer, {
    method: "POST",
    path: AUTHORITIES_PATH,
    body: JSON.stringify({ authorities }),
    timeoutMs: ADOPTION_MS,
    what: msg`virtxd does not answer`,
  });
}

/**
 * Has the cluster's secrets encrypted to this public key of this host.
 * @throws VirtxError as {@link requestRenewal}
 */
export async function sendSecretKey(to: ToSigner, key: string): Promise<void> {
  await askSigner(to, { method: "PUT", path: SECRET_KEY_PATH, body: JSON.stringify({ key }) });
}

/** Has the key for TPM state added to the cluster's secrets. @throws VirtxError likewise */
export async function requestTpmKey(to: ToSigner): Promise<void> {
  await askSigner(to, { method: "PUT", path: TPM_KEY_PATH });
}

async function askSigner(to: ToSigner, request: PeerRequest): Promise<unknown> {
  return await tryEach(to, (peer) => to.client.askJson(peer, { ...request, timeoutMs: CERTIFICATE_MS }));
}

/** Asks one holder after the other. @throws the first error if all fail */
async function tryEach(
  { signers }: Pick<ToSigner, "signers">,
  ask: (peer: Peer) => Promise<unknown>,
): Promise<unknown> {
  let failure: unknown;
  for (const peer of signers.others) {
    try {
      return await ask(peer);
    } catch (error) {
      if (isDefect(error)) throw error;
      failure ??= error;
    }
  }
  throw failure ?? new VirtxError("unavailable", NO_HOLDER);
}

/** Asks a holder for the signed access list. Undefined if it has none with a higher number. */
export async function requestAccessList(
  client: PeerClient,
  peer: Peer,
  after: number,
): Promise<string | undefined> {
  const request = { method: "GET", path: `${ACCESS_LIST_PATH}?after=${after}`, timeoutMs: SERIALS_MS };
  const answer = await client.askJson(peer, request, ACCESS_LIST_MAX_BYTES);
  return parse(SignedAccessListSchema, answer, "the access list").text;
}
