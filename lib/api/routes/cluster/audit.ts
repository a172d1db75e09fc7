// SPDX-License-Identifier: GPL-2.0-or-later
import type { AuditCopies } from "../../../access/audit_copies.ts";
import type { AuditTrail } from "../../../access/audit_trail.ts";
import { respondJson } from "../../../http/respond.ts";
import { VirtxError } from "../../../model/error.ts";
import {
  AuditCopyListSchema,
  type AuditEntry,
  type AuditList,
  AuditListSchema,
} from "../../../wire/audit.ts";
import { Uuid } from "../../../wire/fields.ts";
import * as z from "../../../wire/zod.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import { integer } from "../../schema/queries.ts";

const LIMIT = 100;
const LIMIT_MAX = 1_000;
/** Keeps an answer within what another host forwards. */
const ANSWER_CHARACTERS = 4_000_000;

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
  name: z.string().optional().openapi({ description: "Only entries about what had or got this name then" }),
  until: integer("Only entries up to this time, in UTC milliseconds", 0, Number.MAX_SAFE_INTEGER),
  copy: z.string().optional().openapi({ description: "Reads this one of AuditCopyList instead" }),
  before: integer("Only entries with a lower number, for the next page", 1, Number.MAX_SAFE_INTEGER),
  limit: integer(`Maximum number of entries, ${LIMIT} by default`, 1, LIMIT_MAX),
  check: z.enum(["true", "false"]).optional().openapi({
    description: "Whether to check that no entry was changed or removed. Reads the whole log",
  }),
});

/** The operations that read the audit trail of a host, or its copy. */
export function addAuditOperations(
  endpoints: Endpoints,
  o: {
    readonly trail: AuditTrail;
    readonly copies?: AuditCopies | undefined;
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
    failures: ["not_found", "storage"],
  }, async ({ query, request: { signal } }) => {
    const { copy } = query;
    if (copy === undefined) return respondJson(200, await read(o.trail, o.hostUuid, query, signal));
    return await endpoints.onStorage("read the copy of an audit log", async () => {
      const log = await o.copies?.open(copy);
      if (log === undefined) throw new VirtxError("not_found", "There are no copies of audit logs");
      return respondJson(200, await read(log, log.host, query, signal));
    });
  });

  endpoints.add({
    id: "AuditCopyList",
    access: "admin",
    method: "get",
    path: "/audit/copies",
    tag: "Service",
    summary: "List the copies of audit logs on the shared storage",
    description: "Any host can read them, also after their own host has failed or was removed.",
    answers: { 200: { description: "The copies", schema: AuditCopyListSchema } },
    failures: ["storage", "unavailable", "timeout"],
  }, async () => {
    const items = await endpoints.onStorage("list the audit logs", async () => await o.copies?.list() ?? []);
    return respondJson(200, { items });
  });
}

async function read(
  log: Pick<AuditTrail, "entries" | "flaw">,
  host: string,
  { limit = LIMIT, check, ...search }: z.output<typeof AuditListQuery>,
  signal: AbortSignal,
): Promise<AuditList> {
  const items: AuditEntry[] = [];
  let characters = 0;
  for await (const entry of log.entries(search, signal)) {
    characters += JSON.stringify(entry).length;
    items.push(characters <= ANSWER_CHARACTERS ? entry : withoutValues(entry));
    if (items.length === limit) break;
  }
  const flaw = check === "true" ? await log.flaw(signal) : undefined;
  return { host, items, ...(flaw && { flaw: `at entry ${flaw.n}: ${flaw.reason}` }) };
}

/** A shorter page would tell the client that the log ends here. */
function withoutValues({ parameters, before, after, ...entry }: AuditEntry): AuditEntry {
  const omitted = "the answer is too large; ask for fewer entries";
  return parameters || before || after ? { ...entry, parameters: { omitted } } : entry;
}
