// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { isUuid } from "../model/uuid.ts";
import { RECORD_FORMATS } from "../model/cluster/versions.ts";
import { FileMark } from "./drivers/file_mark.ts";

/** Enough for a definition with every character escaped, and for many files. */
export const TRASH_INFO_LIMIT_BYTES = 16 << 20;

/** Entries with another format are shown and left alone. */
const FORMAT = RECORD_FORMATS.trash;

/** A file that a change deletes. */
const TrashedFile = z.object({
  /** Its name in the trash, unique within its entry. */
  n: z.int().min(0),
  /** Its original path, as in the definition. */
  path: z.string(),
  /** Its size. */
  sizeBytes: z.int().min(0),
  /** The space that it takes, for the hosts that lack its pool. Versions up to 0.6 write none. */
  usedBytes: z.int().min(0).optional(),
  /** Identifies the file. No other file is ever deleted in its place. */
  mark: FileMark,
  /** The mount point of its file system below /vms/ds, which contains its trash. Empty for /vms/ds itself. */
  pool: z.string(),
}).readonly();
export type TrashedFile = z.output<typeof TrashedFile>;

/** How a restore differs from a return of all files to their paths. */
const RestoreTarget = z.object({
  /** The UUID that a deleted VM gets instead of its own. */
  vm: z.string().refine(isUuid).optional(),
  /** Where files go instead, by their original paths. */
  paths: z.record(z.string(), z.string()).readonly(),
  /** Set if the restore is only complete once the VM uses the disks. */
  isUndo: z.literal(true).optional(),
}).readonly();
export type RestoreTarget = z.output<typeof RestoreTarget>;

/** The replacement of a VM's disks and state, with the VM's definitions without passwords. */
const Replacement = z.object({
  /** `restore`, `undo` or `firmware`. */
  by: z.string(),
  oldXml: z.string(),
  newXml: z.string(),
  /** The identities of the replaced LVM volumes, by path. They stay in their pool, which reuses names. */
  volumes: z.record(z.string(), z.string()).readonly().optional(),
}).readonly();
export type Replacement = z.output<typeof Replacement>;

const TrashInfo = z.object({
  format: z.literal(FORMAT),
  vm: z.string().refine(isUuid),
  name: z.string(),
  /** The UUID of the host that deleted it. */
  host: z.string().refine(isUuid),
  /** UTC milliseconds. */
  deletedAt: z.int(),
  /** From when on it may be emptied, in UTC milliseconds. */
  until: z.int(),
  /** The definition without passwords, if the VM itself was deleted. */
  xml: z.string().optional(),
  /** Whether apply has pruned that VM. Versions up to 0.4.0 did not record it. */
  pruned: z.boolean().optional(),
  /** Whether a NIC of that VM escaped the firewall groups that selected it. 0.7.0 did not record it. */
  wasUnfiltered: z.boolean().optional(),
  replaced: Replacement.optional(),
  /** Set if it only has the UEFI variables and TPM state for disks that are outside the trash. */
  leftover: z.literal(true).optional(),
  files: z.array(TrashedFile).readonly(),
  /** Written before a restore moves anything, for the recovery. */
  target: RestoreTarget.optional(),
}).readonly();
/** The content of info.json: what is known about the files that one change deleted. */
export type TrashInfo = z.output<typeof TrashInfo>;

export function renderTrashInfo(info: Omit<TrashInfo, "format">): Uint8Array<ArrayBuffer> {
  return new TextEncoder().encode(JSON.stringify({ format: FORMAT, ...info }));
}

/**
 * Parses info.json. It is on shared storage, where anybody may have written it.
 * @throws VirtxError invalid, with the reason
 */
export function parseTrashInfo(content: Uint8Array<ArrayBuffer>): TrashInfo {
  try {
    return TrashInfo.parse(JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(content)));
  } catch (error) {
    const reason = error instanceof z.ZodError
      ? error.issues.map(({ path, message }) => `${path.join(".")}: ${message}`).slice(0, 3).join("; ")
      : msg`it is not JSON`;
    throw new VirtxError("invalid", msg`its info.json cannot be read: ${reason}`, { cause: error });
  }
}
