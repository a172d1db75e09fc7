// SPDX-License-Identifier: GPL-2.0-or-later
import { parseAddress, unbracketed } from "../std/address.ts";
import { text, timestamp, Uuid } from "./fields.ts";
import * as z from "./zod.ts";
import { isIP } from "../std/node_network.ts";

/** What a new host and the host with the cluster's authority send each other. */

/** Longer than any key or certificate as PEM. */
const PEM_MAX = 4_096;
const NAMES_MAX = 8;
const ADDRESSES_MAX = 16;

/** A name of DNS (RFC 1123 §2.1), in lower case. */
const DNS_NAME = /^(?=.{1,253}$)[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?)*$/;

/** Whether a certificate can have this name of a host. */
export function isCertifiable(name: string): boolean {
  return DNS_NAME.test(name) && name !== "localhost" && isIP(name) === 0;
}

/**
 * Whether a certificate can have this IP address. Each has only one spelling (RFC 5952 §4), so that nobody
 * gets a certificate for the address of another host by writing it differently.
 */
function isCertifiableAddress(address: string): boolean {
  if (isIP(address) !== 6) return isIP(address) === 4;
  return URL.parse(`http://[${address}]`)?.hostname === `[${address}]` && !address.startsWith("::ffff:");
}

export const Pem = z.string().max(PEM_MAX);
const Signature = z.base64().max(512);

export const CertificateRequestSchema = z.object({
  host: Uuid,
  names: z.array(z.string().refine(isCertifiable, "must be a DNS name in lower case")).max(NAMES_MAX)
    .openapi({ description: "The names by which clients reach the host" }),
  addresses: z.array(z.string().refine(isCertifiableAddress, "must be an IP address in its shortest form"))
    .min(1)
    .max(ADDRESSES_MAX).openapi({ description: "The addresses at which clients reach the host" }),
  tlsKey: Pem.openapi({ description: "The public key for TLS: P-256, as PEM" }),
  signingKey: Pem.openapi({ description: "The public key for signatures: Ed25519, as PEM" }),
  qemuKey: Pem.openapi({ description: "The public key of its QEMU processes for TLS: P-256, as PEM" }),
  proofs: z.object({ tls: Signature, signing: Signature, qemu: Signature })
    .openapi({ description: "Signatures of the request by all keys" }),
}).openapi("CertificateRequest");

export const JoinRequestSchema = z.object({
  secret: z.hex().length(32).openapi({ description: "The secret of the join token" }),
  name: z.string().min(1).max(253).openapi({ description: "The host's name in the cluster" }),
  certificate: CertificateRequestSchema,
  earlier: Pem.optional().openapi({
    description: "The certificate of the same signing key that the host had before, such as an expired one",
  }),
}).openapi("JoinRequest");
export type JoinRequest = z.DataOf<typeof JoinRequestSchema>;

export const LateRenewalSchema = z.object({
  request: CertificateRequestSchema,
  earlier: Pem.openapi({ description: "The host's expired certificate" }),
  proof: Signature.openapi({ description: "The signature of the request by that certificate's signing key" }),
}).openapi("LateRenewal");

export const HostCertificatesSchema = z.object({
  certificate: text("The host's certificate, as PEM"),
  trusted: text("The certificates of the cluster's CAs, as PEM"),
  qemu: z.object({
    certificate: text("The certificate of its QEMU processes, as PEM"),
    trusted: text("The certificate of their CA, as PEM"),
  }),
}).openapi("HostCertificates");

export const RevocationListsSchema = z.object({
  hosts: text("The revoked certificates of hosts: a CRL as PEM"),
  qemu: text("The revoked certificates of QEMU processes: a CRL as PEM"),
}).openapi("RevocationLists");

export const JoinAnswerSchema = HostCertificatesSchema.extend({
  serfKeys: z.array(z.string()).openapi({ description: "Serf's keys in base64, the one in use first" }),
  members: z.array(z.string()).openapi({ description: "Addresses of hosts of the cluster" }),
}).openapi("JoinAnswer");
export type JoinAnswer = z.DataOf<typeof JoinAnswerSchema>;

export const InvitationSchema = z.object({
  token: text("What the new host needs to join. It is for one host"),
  address: text("The address to join at"),
  expires: timestamp("When it ceases to be valid"),
}).openapi("Invitation");
export type Invitation = z.DataOf<typeof InvitationSchema>;

export const OpenInvitationsSchema = z.object({
  items: z.array(InvitationSchema.pick({ expires: true }).openapi("OpenInvitation")),
}).openapi("OpenInvitations");
export type OpenInvitations = z.DataOf<typeof OpenInvitationsSchema>;

/** What a host without a secure cluster has to know to join one. */
export const SecureRequestSchema = z.object({
  token: z.string().max(200).regex(/^vxj_[A-Za-z0-9_-]+$/, "must be a token of virtx host invite"),
  at: z.string().refine(
    (text) => isIP(parseAddress(text)?.hostname ?? unbracketed(text)) !== 0,
    "must be an IP address, which a port may follow",
  )
    .openapi({ description: "The address of the host that made the token" }),
  address: z.string().refine((text) => isIP(text) !== 0, "must be an IP address")
    .openapi({ description: "The address of this host in the cluster" }),
  hosts: z.int().min(2).max(10_000).openapi({
    description: "The host becomes what it was if the cluster does not have so many within three minutes",
  }),
}).openapi("SecureRequest");
export type SecureRequest = z.DataOf<typeof SecureRequestSchema>;

/** The paths of the operations; see api/routes/cluster/joining.ts and securing.ts. */
export const AUTHORITY_PATH = "/cluster/authority";
export const JOIN_PATH = "/cluster/hosts";
export const INVITATIONS_PATH = "/cluster/invitations";
export const CERTIFICATES_PATH = "/cluster/certificates";
export const LATE_RENEWAL_PATH = "/cluster/certificates/expired";
export const REVOCATIONS_PATH = "/cluster/revocations";
export const SECURE_PATH = "/cluster/secure";
export const GOSSIP_KEY_PATH = "/cluster/gossip-key";
