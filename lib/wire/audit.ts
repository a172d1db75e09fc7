// SPDX-License-Identifier: GPL-2.0-or-later
import { flag, int64, text, timestamp, Uuid } from "./fields.ts";
import * as z from "./zod.ts";

function values(description: string) {
  return z.record(z.string(), z.unknown()).optional().openapi({
    description: `${description}, without secrets`,
  });
}

export const AuditEntrySchema = z.object({
  n: int64("Counts up by one from entry to entry of a host"),
  time: timestamp("When it was written"),
  request: text("The id of the request, as in logs and answers. Empty for what the host did by itself"),
  who: text("The name of the user, or the UUID of a host. Missing if the request had no valid token")
    .optional(),
  from: text("The client's IP address. Missing on the unix socket").optional(),
  origin: text("The client's address if another host has forwarded it; empty for its unix socket").optional(),
  operation: text("The operation of the API. Missing if the path has none").optional(),
  target: text("What it was about: the UUID in the path, or the name of a token").optional(),
  tracked: text("The id by which a long operation can be looked up").optional(),
  status: z.int().optional().openapi({
    description: "The HTTP status of the answer. Missing in the entry before the request is carried out",
  }),
  note: text("Why it failed").optional(),
  name: text("The name that the object had then").optional(),
  vm: text("The UUID of the VM that it was about, or that it has created").optional(),
  action: text("What was done, if `operation` does not say it all: force-off, clone").optional(),
  warning: text("The warning of a long operation").optional(),
  parameters: values("The query and body of the request"),
  before: values("The object or VM definition that was changed or deleted"),
  after: values("The object or VM definition that has resulted"),
  previous: text("The SHA-256 of the entry before, in hexadecimal digits; empty in the first of all"),
}).openapi("AuditEntry", {
  description:
    "What is recorded of a request that changes something, or that is refused, and of the first one " +
    "with a token from an address in an hour",
});

export const AuditListSchema = z.object({
  host: Uuid.openapi({ description: "The host whose log it is" }),
  items: z.array(AuditEntrySchema).openapi({ description: "Newest first" }),
  flaw: text("Where the log was changed afterwards. Missing if it was not, or was not checked").optional(),
}).openapi("AuditList");

export const AuditCopyListSchema = z.object({
  items: z.array(
    z.object({
      id: text("For `copy` of AuditList"),
      host: Uuid,
      name: text("The name of that host when the copy began"),
      latest: flag("False if the host has begun another log since, as after a reinstallation"),
    }).openapi("AuditCopy"),
  ),
}).openapi("AuditCopyList");

export type AuditEntry = z.DataOf<typeof AuditEntrySchema>;
export type AuditList = z.DataOf<typeof AuditListSchema>;
