// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import type { ImportRecord } from "../../../../model/api.gen.ts";
import { OWN_DIRECTORY } from "../../../../model/paths.ts";
import type { Tree } from "../../../../posix/tree.ts";
import { Generations } from "../../../../registry/generations.ts";
import * as z from "../../../../wire/zod.ts";
import { isVsphere } from "../../model/plan.ts";
import { type Entry, RecordSchema } from "../../schema/plans.ts";

const StoredSchema = z.object({
  ...RecordSchema.shape,
  /** The value of the new VM's IMPORT_FIELD. No VM without it is ever started or deleted. */
  mark: z.string(),
  /** Those of earlier attempts that got as far as creating a VM. */
  revertedMarks: z.array(z.string()).optional(),
  /** The original as it was before the first step. */
  wasRunning: z.boolean(),
  nics: z.array(
    z.object({ mac: z.string(), network: z.string(), connectsAtStart: z.boolean(), isUp: z.boolean() }),
  ),
  /** See Original.stamp. Taken once it was off. */
  stamp: z.string().optional(),
  /** The creation or start. On another host, it outlasts this virtxd. */
  operation: z.string().optional(),
});
export type StoredRecord = z.DataOf<typeof StoredSchema>;

/** How far each original has come. Each step is recorded before it is taken. */
export type Records = Generations<StoredRecord>;

export function openRecords(tree: Tree): Records {
  return new Generations<StoredRecord>({
    tree,
    directory: `${OWN_DIRECTORY}/imports`,
    schema: StoredSchema,
    called: "the imports",
  });
}

/** An original has one key, whichever plan names it, and whether through its vCenter or its ESXi. */
export function recordKey(source: string, { id, uuid = "" }: Entry): string {
  return createHash("md5").update(isVsphere(source) ? id : `${source}/${id}\n${uuid}`).digest("hex")
    .replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
}

/** A mark names its record, so that a start need not read all of them. */
export function newMark(key: string): string {
  return `${key}/${crypto.randomUUID()}`;
}

export function keyInMark(mark: string): string | undefined {
  return /^([\da-f-]{36})\//.exec(mark)?.[1];
}

export function shownRecord(record: StoredRecord): ImportRecord {
  return RecordSchema.parse(record);
}
