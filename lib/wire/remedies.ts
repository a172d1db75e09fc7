// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "./zod.ts";

const RemedySchema = z.object({
  action: z.string().openapi({ description: "Stable; later versions add actions", example: "network adopt" }),
  role: z.string().openapi({ description: "The least role that it needs" }),
  text: z.string().openapi({ description: "The part of the message that it stands for" }),
  command: z.string().openapi({
    description: "The command line, without values that the user has to choose",
  }),
  uuid: z.string().optional().openapi({ description: "What it acts on, if that is known" }),
}).openapi("Remedy");

export const RemediesSchema = z.array(RemedySchema).optional()
  .openapi({ description: "The actions that the message suggests. None needs root on a host" });
