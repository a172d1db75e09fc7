// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { isUuid } from "../model/uuid.ts";
import { RECORD_FORMATS } from "../model/cluster/versions.ts";
import { parseIfJson } from "../std/json.ts";

/** The file on the storage that identifies it. Written once, and never changed. */
export const ID_FILE = ".virtxd/storage.json";

const FORMAT = RECORD_FORMATS.storage;

const StoredId = z.object({
  format: z.int(),
  id: z.string().refine(isUuid),
  path: z.string().optional(),
});

/** What identifies a file system. */
export interface StorageId {
  readonly id: string;
  /** Where all hosts mount it, if it is one below /vms/ds. */
  readonly path?: string | undefined;
}

/**
 * The content of the id file of a new storage.
 * @param createdAt UTC milliseconds, for administrators
 */
export function encodeStorageId({ id, path }: StorageId, createdAt: number): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(JSON.stringify({ format: FORMAT, id, path, createdAt }) + "\n");
}

/** The id in an id file, or why it is invalid. */
export function decodeStorageId(content: Uint8Array): StorageId | { readonly flaw: string } {
  const value = parseIfJson(content);
  if (value === undefined) return { flaw: "is not JSON" };
  const stored = StoredId.safeParse(value).data;
  if (!stored) return { flaw: "has no format number and UUID in it" };
  if (stored.format > FORMAT) {
    return {
      flaw: `has format ${stored.format}: a later version of virtxd is needed to change anything here`,
    };
  }
  return { id: stored.id, path: stored.path };
}
