// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { isUuid } from "../model/uuid.ts";
import type { Tree } from "../posix/tree.ts";
import { Generations } from "./generations.ts";

const Uuid = z.string().refine(isUuid);

const WipeSchema = z.object({
  /** As `change` in the record of the disk. */
  id: Uuid,
  /** The world-wide name of the LUN. */
  name: z.string(),
  /** What its operation is about: a VM, or the LUN. */
  subject: Uuid,
  host: Uuid,
  /** False once its host has found that it has ended early. */
  running: z.boolean(),
});

/** A wipe that was begun and has not completed. */
export type RecordedWipe = Readonly<z.output<typeof WipeSchema>>;

/** Fields of later versions are kept. */
const LunSchema = z.looseObject({
  /** The host that an administrator has named for it. */
  host: Uuid.optional(),
  wipe: WipeSchema.optional(),
  /** Whether hosts fence it by persistent reservations. */
  fence: z.boolean().optional(),
});

/** What is recorded of a LUN or an iSCSI disk, whichever VM has it. */
export type LunRecord = Readonly<z.output<typeof LunSchema>>;
export type LunRecords = Generations<LunRecord>;

export const LUN_SETTINGS = { name: "luns", called: "the settings of the LUN" };

/** What administrators set for a LUN, and so what its ETag covers. */
export function lunSettings({ host, fence = false }: LunRecord): Pick<LunRecord, "host" | "fence"> {
  return { host, fence };
}

/** The records of LUNs, by lunId. Most LUNs have none. */
export function lunRecords(tree: Tree): LunRecords {
  return new Generations<LunRecord>({
    tree,
    directory: ".virtxd/luns",
    schema: LunSchema,
    called: "the host and the state of a LUN",
  });
}

/**
 * Changes some fields of a LUN's record. A record without fields is removed.
 * @param change returns the new fields, or undefined to leave the record alone
 * @returns the record as it was
 */
export async function changeLun(
  records: LunRecords,
  id: string,
  change: (now: LunRecord) => LunRecord | undefined,
): Promise<LunRecord> {
  const before = await records.update(id, (now) => {
    const fields = change(now?.value ?? {});
    const value = { ...now?.value, ...fields };
    const isEmpty = Object.values(value).every((field) => field === undefined);
    const stays = fields === undefined || JSON.stringify(value) === JSON.stringify(now?.value ?? {});
    return Promise.resolve(stays ? undefined : { value: isEmpty ? undefined : value });
  });
  return before?.value ?? {};
}
