// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../cluster/cluster.ts";
import type { Peer } from "../cluster/members/ports.ts";
import { HostState } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import type { ProvenRequest } from "../pki/proven_request.ts";
import type { RevocationLists } from "../pki/authority.ts";
import type { HostCertificates } from "../pki/signer.ts";
import { parse } from "../wire/check.ts";
import {
  CERTIFICATES_PATH,
  HostCertificatesSchema,
  RevocationListsSchema,
  REVOCATIONS_PATH,
} from "../wire/joining.ts";
import { AUTHORITIES_PATH } from "../wire/recertification.ts";
import { SECRET_KEY_PATH } from "../wire/secrets.ts";
import type { PeerClient, PeerRequest } from "./peer_client.ts";

/** Longer than the other host may take to make the certificates. */
const TIMEOUT_MS = 90_000;
/** Longer than that, because the other host asks for certificates, and then has libvirt use them. */
const ADOPTION_MS = 120_000;

/** How the host that has the cluster's authority is found and asked. */
interface ToSigner {
  readonly cluster: Pick<Cluster, "hosts">;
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

/** Asks for the certificates of removed hosts. @throws VirtxError as {@link requestRenewal} */
export async function requestRevoked(to: ToSigner): Promise<RevocationLists> {
  const answer = await askSigner(to, { path: REVOCATIONS_PATH });
  return parse(RevocationListsSchema, answer, "the revoked certificates");
}

/**
 * Has another host trust exactly these authorities, and get its certificates from the first of them.
 * @param authorities PEM, one after the other
 * @throws VirtxError not_found if it runs an earlier version; its errors
 */
export async function requestAdoption(client: PeerClient, peer: Peer, authorities: string): Promise<void> {
  await client.askJson(peer, {
    method: "POST",
    path: AUTHORITIES_PATH,
    body: JSON.stringify({ authorities }),
    timeoutMs: ADOPTION_MS,
    what: "virtxd does not answer",
  });
}

/**
 * Has the cluster's secrets encrypted to this public key of this host.
 * @throws VirtxError as {@link requestRenewal}
 */
export async function sendSecretKey(to: ToSigner, key: string): Promise<void> {
  await askSigner(to, { method: "PUT", path: SECRET_KEY_PATH, body: JSON.stringify({ key }) });
}

async function askSigner({ cluster, client }: ToSigner, request: PeerRequest): Promise<unknown> {
  const signers = [...cluster.hosts()].filter(({ peer }) => peer.isSigner);
  const signer = signers.find(({ cstate }) => cstate === HostState.active) ?? signers[0];
  if (signer?.cstate !== HostState.active) {
    const which = signer ? `"${signer.peer.name}"` : "the CA host";
    throw new VirtxError("unavailable", `${which}, which has the cluster CA, is not active`);
  }
  return await client.askJson(signer.peer, { ...request, timeoutMs: TIMEOUT_MS });
}
