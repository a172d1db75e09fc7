// SPDX-License-Identifier: GPL-2.0-or-later
import type { AuditTrail } from "../../../access/audit_trail.ts";
import { respondJson } from "../../../http/respond.ts";
import { type AuditEntry, type AuditList, AuditListSchema } from "../../../wire/audit.ts";
import { Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { integer } from "../../schema/queries.ts";

const LIMIT = 100;
const LIMIT_MAX = 1_000;

const AuditListQuery = z.strictObject({
  host: Uuid.optional().openapi({
    description: "The host whose log is read. By default the one that is asked",
  }),
  who: z.string().optional().openapi({
    description: "Only entries of this user or host. `ada` also finds the SSO user `ada#SUBJECT`",
  }),
  operation: z.string().optional().openapi({ description: "Only entries of this operation: VmDelete" }),
  target: Uuid.optional().openapi({
    description: "Only entries about the VM, host or operation with this UUID",
  }),
  before: integer("Only entries with a lower number, for the next page", 1, Number.MAX_SAFE_INTEGER),
  limit: integer(`Maximum number of entries, ${LIMIT} by default`, 1, LIMIT_MAX),
  check: z.enum(["true", "false"]).optional().openapi({
    description: "Whether to check that no entry was changed or removed. Reads the whole log",
  }),
});

/** The operation that reads the audit trail of a host. */
export function addAuditOperations(
  endpoints: Endpoints,
  o: {
    readonly trail: AuditTrail;
    readonly hostUuid: string;
  },
): void {
  endpoints.add({
    id: "AuditList",
    access: "admin",
    method: "get",
    path: "/audit",
    tag: "Service",
    summary: "Read the audit log of a host",
    description: "Who changed what, from where, and how it ended; and who was refused.",
    query: AuditListQuery,
    at: ({ query: { host } }) => host,
    answers: { 200: { description: "The entries", schema: AuditListSchema } },
    failures: ["not_found"],
  }, async ({ query: { limit = LIMIT, check, ...search }, request: { signal } }) => {
    const items: AuditEntry[] = [];
    for await (const entry of o.trail.entries(search, signal)) {
      items.push(entry);
      if (items.length === limit) break;
    }
    const flaw = check === "true" ? await o.trail.flaw(signal) : undefined;
    const answer: AuditList = {
      host: o.hostUuid,
      items,
      ...(flaw && { flaw: `at entry ${flaw.n}: ${flaw.reason}` }),
    };
    return respondJson(200, answer);
  });
}
