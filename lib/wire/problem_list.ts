// SPDX-License-Identifier: GPL-2.0-or-later
import { SEVERITIES } from "../model/problem_codes.ts";
import { MessageFieldsSchema } from "./message_fields.ts";
import { text, timestamp } from "./fields.ts";
import * as z from "./zod.ts";
import { RemediesSchema } from "./remedies.ts";

export const HOST_PROBLEMS_PATH = "/cluster/problems";

const Reported = z.object({
  code: text("Stable; later versions add codes"),
  title: text("The kind of problem in a few words").optional(),
  severity: z.enum(SEVERITIES),
  subject: z.string(),
  objects: z.array(text("A cluster object that does not work because of it, such as backup-jobs/daily"))
    .readonly().optional(),
  since: timestamp("When it was first seen"),
  reason: text("What is wrong. The wording can change"),
  reason_fields: MessageFieldsSchema,
  remedy: text("What to do"),
  remedy_fields: MessageFieldsSchema,
});

const ReportedFault = Reported.extend({
  causes: z.array(
    z.object({
      id: z.string(),
      since: timestamp("When it was first seen"),
      reason: text("Missing if it is that of the whole fault").optional(),
      reason_fields: MessageFieldsSchema,
    }),
  ).optional(),
  expected: z.boolean().optional().describe("It is part of normal work so far, and is not notified"),
});
export type Reported = z.DataOf<typeof ReportedFault>;

export const HostProblemsSchema = z.object({
  digest: z.int(),
  started: timestamp("Start of virtxd"),
  uptime: z.number().openapi({ description: "Milliseconds" }),
  faults: z.array(ReportedFault),
  events: z.array(Reported.extend({ id: z.string() })),
});
export type HostProblems = z.DataOf<typeof HostProblemsSchema>;

export const ProblemCauseSchema = Reported.pick({
  severity: true,
  since: true,
  reason: true,
  reason_fields: true,
}).extend({
  id: text("Unique within the problem. Subjects that have the same cause share it"),
  hosts: z.array(text("The UUID of a host that reports it")),
}).openapi("ProblemCause");
export type ProblemCause = z.DataOf<typeof ProblemCauseSchema>;

export const ProblemMuteSchema = z.object({
  until: timestamp("When the mute ends, unless the problem gets worse before"),
  by: text("Who has muted it"),
  note: z.string(),
}).openapi("ProblemMute");

export const ClusterProblemSchema = Reported.extend({
  id: text("The same on every host"),
  subject: z.object({
    kind: text("cluster, host, vm, pool or object"),
    name: text("Empty for the cluster"),
    uuid: text("Of a host or VM").optional(),
  }),
  hosts: z.array(z.object({ uuid: z.string(), name: z.string() }))
    .openapi({ description: "The hosts that have the problem" }),
  causes: z.array(ProblemCauseSchema).optional().openapi({
    description: "What keeps it open, the worst first. Missing if a host does not report causes",
  }),
  muted: ProblemMuteSchema.optional(),
  remedies: RemediesSchema,
}).openapi("ClusterProblem");
export type ClusterProblem = z.DataOf<typeof ClusterProblemSchema>;
