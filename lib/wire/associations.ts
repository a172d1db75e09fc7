// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "./zod.ts";

/** The most that a remote may send for one VM. */
export const ASSOCIATIONS_MAX = 100;
const SETTINGS_MAX = 16;

const Word = z.string().regex(/^[\w-]{1,32}$/);
const Name = z.string().max(255).regex(/^\P{Cc}*$/u, "must not have control characters");

/** See model/association.ts. */
export const AssociationsSchema = z.array(z.object({
  kind: Word,
  name: Name,
  settings: z.record(Word, z.union([Name, z.number(), z.boolean()]))
    .refine((settings) => Object.keys(settings).length <= SETTINGS_MAX, "has too many entries").optional(),
})).readonly();
