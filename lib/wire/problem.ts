// SPDX-License-Identifier: GPL-2.0-or-later
import { allCodes } from "./failure_kinds.ts";
import * as z from "./zod.ts";
import { RemediesSchema } from "./remedies.ts";
import { MessageFieldsSchema } from "./message_fields.ts";

const ErrorCodeSchema = z.string().openapi("ErrorCode", {
  description: "What went wrong, for programs. Codes are never renamed. Later versions may add some",
  // With `enum`, generated clients would fail to read a code of a later version.
  "x-extensible-enum": allCodes().map(({ code, status, meaning }) => ({
    value: code,
    description: `${status}: ${meaning}`,
  })),
});

/** Problem details (RFC 9457), as every failure is answered. */
export const ProblemSchema = z.object({
  type: z.string().openapi({
    description: "Names the kind of problem",
    example: "urn:virtx:problem:conflict",
  }),
  title: z.string().openapi({ description: "The kind of problem in words" }),
  status: z.int().openapi({ description: "The HTTP status" }),
  /** The failure of a stored operation may lack it. */
  code: ErrorCodeSchema.optional(),
  detail: z.string().openapi({ description: "What could not be done, and why" }),
  detail_fields: MessageFieldsSchema,
  instance: z.string().openapi({
    description: "urn:virtx:request: and the id that X-Request-Id and the logs have; or urn:virtx:operation:",
  }),
  errors: z.array(z.object({
    field: z.string().openapi({ description: "The field or parameter, such as vmdef.disks[0].path" }),
    message: z.string().openapi({ description: "The rule that it breaks" }),
    message_fields: MessageFieldsSchema,
  })).optional().openapi({ description: "Every field at fault, with status 400" }),
  remedies: RemediesSchema,
  libvirt: z.object({
    code: z.int().openapi({ description: "virErrorNumber" }),
    domain: z.int().openapi({ description: "virErrorDomain" }),
    level: z.int().openapi({ description: "virErrorLevel" }),
    message: z.string(),
  }).optional().openapi({ description: "The error of libvirt, if there was one" }),
}).openapi("Problem", { description: "Problem details (RFC 9457)" });
export type Problem = z.output<typeof ProblemSchema>;
