// SPDX-License-Identifier: GPL-2.0-or-later
import type { CaHolders } from "../../../access/ca_holders.ts";
import type { SharedAuthority } from "../../../access/shared_authority.ts";
import type { Signers } from "../../../cluster/signers.ts";
import { respondEmpty, respondJson } from "../../../http/respond.ts";
import { DRY_RUN } from "../../../model/dry_run.ts";
import type { Issued } from "../../../pki/issued_certificates.ts";
import {
  ACCESS_LIST_PATH,
  AccessListQuerySchema,
  CA_KEY_PATH,
  CA_SERIALS_PATH,
  CaCertificateSchema,
  CaHoldersSchema,
  CaKeySchema,
  type CaStatus,
  CaStatusSchema,
  RevokedSerialsSchema,
  SignedAccessListSchema,
} from "../../../wire/ca.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";

export interface CaUseCases {
  readonly authority: Pick<SharedAuthority, "state" | "keyFor">;
  readonly holders: Pick<CaHolders, "choose" | "retire" | "recordBackup">;
  readonly signers: Pick<Signers, "first" | "any" | "ranked">;
  status(): CaStatus;
  /** The revoked certificates that this host has issued or seen. */
  revoked(): Promise<Issued>;
  /** The signed access list, if its number is higher. */
  listAfter(number: number): string | undefined;
}

/** Operations on the holders of the cluster CA. */
export function addCaOperations(endpoints: Endpoints, ca: CaUseCases, catchUp: () => Promise<void>): void {
  const at = (): string | undefined => ca.signers.any();
  endpoints.add({
    id: "CaStatus",
    access: "viewer",
    method: "get",
    path: "/cluster/ca",
    tag: "Hosts",
    summary: "Get the holders, expiry and backup of the cluster CA",
    answers: { 200: { description: "The CA as this host sees it", schema: CaStatusSchema } },
  }, () => respondJson(200, ca.status()));

  endpoints.add({
    id: "CaHoldersSet",
    access: "admin",
    method: "put",
    path: "/cluster/ca/holders",
    tag: "Hosts",
    summary: "Choose the hosts that hold the cluster CA",
    description: "Dropping a holder starts a CA rotation.",
    body: { schema: CaHoldersSchema, example: { auto: true } },
    at,
    catchUp,
    answers: { 200: { description: "The new holders have the key", schema: CaStatusSchema } },
    failures: ["conflict", "storage", "unavailable", "timeout"],
    dryRun: ({ body }) => ca.holders.choose(body.hosts ?? "auto", DRY_RUN),
  }, async ({ body }) => {
    await ca.holders.choose(body.hosts ?? "auto");
    return respondJson(200, ca.status());
  });

  endpoints.add({
    id: "CaBackupRecord",
    access: "admin",
    method: "put",
    path: "/cluster/ca/backup",
    tag: "Hosts",
    summary: "Record that a cluster backup was made",
    description: "virtx cluster backup calls this with the newest CA in its file.",
    body: { schema: CaCertificateSchema },
    at,
    catchUp,
    answers: { 204: { description: "The backup is on record" } },
    failures: ["conflict", "storage", "unavailable", "timeout"],
    dryRun: ({ body }) => ca.holders.recordBackup(body.certificate, DRY_RUN),
  }, async ({ body }) => {
    await ca.holders.recordBackup(body.certificate);
    return respondEmpty(204);
  });

  endpoints.add({
    id: "CaKeyFetch",
    access: "peer",
    method: "post",
    path: CA_KEY_PATH,
    tag: "Between hosts",
    summary: "Send a CA key to the holder that asks",
    body: { schema: CaCertificateSchema },
    answers: { 200: { description: "The key", schema: CaKeySchema } },
    failures: ["denied", "storage", "unavailable", "timeout"],
  }, async ({ body, exchange: { connection: { principal } } }) => {
    const host = principal?.kind === "host" ? principal.uuid : "";
    return respondJson(200, { key: await ca.authority.keyFor(host, body.certificate) });
  });

  endpoints.add({
    id: "CaRevokedSerials",
    access: "peer",
    method: "get",
    path: CA_SERIALS_PATH,
    tag: "Between hosts",
    summary: "List the revoked certificates that this host knows",
    answers: { 200: { description: "Those that have not expired", schema: RevokedSerialsSchema } },
    failures: ["storage", "unavailable", "timeout"],
  }, async () => respondJson(200, { items: await ca.revoked() }));

  endpoints.add({
    id: "AccessListFetch",
    access: "peer",
    method: "get",
    path: ACCESS_LIST_PATH,
    tag: "Between hosts",
    summary: "Get the access list, for a host that cannot read it on the shared storage",
    query: AccessListQuerySchema,
    answers: { 200: { description: "The list as this host knows it", schema: SignedAccessListSchema } },
  }, ({ query: { after = "0" } }) => respondJson(200, { text: ca.listAfter(Number(after)) }));
}
