// SPDX-License-Identifier: GPL-2.0-or-later
import type { Admission } from "../../../cluster/admission.ts";
import type { GossipKeys } from "../../../cluster/gossip_keys.ts";
import { respond, respondEmpty, respondJson } from "../../../http/respond.ts";
import { DRY_RUN, type Mode } from "../../../model/dry_run.ts";
import {
  AUTHORITY_PATH,
  CertificateRequestSchema,
  CERTIFICATES_PATH,
  GOSSIP_KEY_PATH,
  HostCertificatesSchema,
  INVITATIONS_PATH,
  InvitationSchema,
  JOIN_PATH,
  JoinAnswerSchema,
  JoinRequestSchema,
  LATE_RENEWAL_PATH,
  LateRenewalSchema,
  OpenInvitationsSchema,
  RevocationListsSchema,
  REVOCATIONS_PATH,
} from "../../../wire/joining.ts";
import { VirtxError } from "../../../model/error.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";

/** The media type of certificates as PEM, one after the other (RFC 8555 §9.1). */
const PEM_CHAIN = "application/pem-certificate-chain";

/** Operations by which new hosts join the cluster. */
export function addJoinOperations(
  endpoints: Endpoints,
  admission: Pick<
    Admission,
    | "trusted"
    | "openInvitations"
    | "isLocal"
    | "renewExpired"
    | "invite"
    | "requireInviting"
    | "admit"
    | "renew"
    | "revoked"
  >,
  gossipKeys: Pick<GossipKeys, "replace"> | undefined,
  /** One holder admits hosts and replaces the gossip key, so that a new host cannot miss a new key. */
  at: () => string | undefined,
): void {
  const replaceKey = async (mode?: Mode) => {
    if (gossipKeys === undefined) throw new VirtxError("unavailable", "This host has no Serf agent");
    await gossipKeys.replace(mode);
  };
  endpoints.add({
    id: "ClusterAuthority",
    access: "public",
    method: "get",
    path: AUTHORITY_PATH,
    tag: "Service",
    summary: "Get the certificates of the cluster's CAs",
    description: "Clients that know their fingerprint can trust them, and through them every host.",
    answers: { 200: { description: "One or more certificates", schema: z.string(), type: PEM_CHAIN } },
  }, () => respond(200, admission.trusted, PEM_CHAIN));

  endpoints.add({
    id: "HostInvite",
    access: "admin",
    method: "post",
    path: INVITATIONS_PATH,
    tag: "Hosts",
    summary: "Invite a host to the cluster",
    description: "The new host joins by the command virtxd join TOKEN ADDRESS within 15 minutes.",
    answers: { 200: { description: "The invitation", schema: InvitationSchema } },
    at,
    failures: ["storage", "unavailable", "timeout"],
    dryRun: () => admission.requireInviting(),
  }, async () => respondJson(200, await admission.invite()));

  endpoints.add({
    id: "HostInvitationList",
    access: "admin",
    method: "get",
    path: INVITATIONS_PATH,
    tag: "Hosts",
    summary: "List the invitations for hosts that are neither used nor expired",
    description: "One that virtxd init has printed is only known to its own host.",
    answers: { 200: { description: "The invitations, without their tokens", schema: OpenInvitationsSchema } },
  }, async () => respondJson(200, await admission.openInvitations()));

  endpoints.add({
    id: "HostJoin",
    // The token in the body authenticates the host.
    access: "public",
    method: "post",
    path: JOIN_PATH,
    tag: "Hosts",
    summary: "Join the cluster as a new host",
    description: "A request that was not answered can be repeated with the same keys.",
    body: { schema: JoinRequestSchema },
    at: async ({ body }) => at() === undefined || await admission.isLocal(body.secret) ? undefined : at(),
    answers: { 200: { description: "What the host needs to be a member", schema: JoinAnswerSchema } },
    failures: ["denied", "conflict", "storage", "unavailable", "timeout"],
  }, async ({ body }) => respondJson(200, await admission.admit(body)));

  endpoints.add({
    id: "GossipKeyReplace",
    access: "admin",
    method: "post",
    path: GOSSIP_KEY_PATH,
    tag: "Hosts",
    summary: "Replace the key that encrypts gossip",
    description:
      "This happens automatically after a host was removed. All hosts have to be active, because one that " +
      "is unreachable would not find the cluster again.",
    at,
    answers: { 204: { description: "All hosts use the new key, and have forgotten the old one" } },
    failures: ["refused", "unavailable", "timeout"],
    dryRun: () => replaceKey(DRY_RUN),
  }, async () => {
    await replaceKey();
    return respondEmpty(204);
  });

  endpoints.add({
    id: "HostCertificatesRenew",
    access: "peer",
    method: "post",
    path: CERTIFICATES_PATH,
    tag: "Between hosts",
    summary: "Renew the certificates of the host that asks",
    body: { schema: CertificateRequestSchema },
    answers: { 200: { description: "The new certificates", schema: HostCertificatesSchema } },
    failures: ["denied", "conflict", "storage", "unavailable", "timeout"],
  }, async ({ body, exchange: { connection: { principal } } }) => {
    const host = principal?.kind === "host" ? principal.uuid : "";
    return respondJson(200, await admission.renew(host, body));
  });

  endpoints.add({
    id: "HostCertificatesRenewExpired",
    // The signature in the body authenticates the host.
    access: "public",
    method: "post",
    path: LATE_RENEWAL_PATH,
    tag: "Hosts",
    summary: "Renew the expired certificates of a member",
    description: "A host that was off for long sends this to a CA holder by itself.",
    body: { schema: LateRenewalSchema },
    answers: { 200: { description: "The new certificates", schema: HostCertificatesSchema } },
    failures: ["denied", "conflict", "storage", "unavailable", "timeout"],
  }, async ({ body }) => respondJson(200, await admission.renewExpired(body)));

  endpoints.add({
    id: "RevocationLists",
    access: "peer",
    method: "get",
    path: REVOCATIONS_PATH,
    tag: "Between hosts",
    summary: "List the certificates of removed hosts",
    description: "Only a CA holder can sign the lists.",
    answers: { 200: { description: "The lists", schema: RevocationListsSchema } },
    failures: ["unavailable", "timeout"],
  }, async () => respondJson(200, await admission.revoked()));
}
