// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "./zod.ts";

const SubjectSchema = z.object({
  kind: z.string().openapi({
    description: "vm, host, pool, network, team, path or value. Later versions add kinds",
  }),
  name: z.string(),
  uuid: z.string().optional().openapi({ description: "Of a VM or host. For a path, that of its VM" }),
}).openapi("MessageSubject");

const CommandSchema = z.object({
  index: z.int().openapi({ description: "Where it begins in the text, in UTF-16 code units" }),
  text: z.string().openapi({ description: "The command as the text spells it" }),
  args: z.array(z.string()).readonly().openapi({ description: "The arguments of virtx, without quotes" }),
  uuid: z.string().optional().openapi({ description: "Of the first VM or host among them" }),
  scope: z.string().optional().openapi({
    description: "`remote`: it is for another cluster. `any`: it is not about the VM of the message",
  }),
}).openapi("MessageCommand");

const SpanSchema = z.object({
  index: z.int().openapi({ description: "Where it begins in the text, in UTF-16 code units" }),
  length: z.int(),
}).openapi("MessageSpan");

/** The schema of `x_fields`, which goes beside the text `x`. */
export const MessageFieldsSchema = z.object({
  subjects: z.array(SubjectSchema).readonly().openapi({ description: "What the text names" }),
  commands: z.array(CommandSchema).readonly().openapi({
    description: "What it suggests, whoever may run it",
  }),
  complete: z.boolean().openapi({ description: "Whether it names nothing but `subjects`" }),
  undeclared: z.array(SpanSchema).readonly().optional().openapi({
    description: "If it is not complete: the parts that may name more. By default all of it",
  }),
  codes: z.array(z.string()).readonly().optional().openapi({
    description:
      "What it says, such as `migration_given_up`, and the flags that it suggests. Stable; later " +
      "versions add codes",
  }),
  heading: z.int().optional().openapi({
    description: "The length of its beginning that says what could not be done",
  }),
}).openapi("MessageFields", {
  description: "The text `x` as data, in `x_fields`. Missing if it declares nothing",
}).optional();

/** The same for a list of texts. */
export const MessageListFieldsSchema = z.array(MessageFieldsSchema.unwrap()).readonly().optional().openapi({
  description: "The texts of the list `x` as data, in their order. Missing if none declares anything",
});
