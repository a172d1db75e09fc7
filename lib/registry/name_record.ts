// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import * as z from "zod";
import { isUuid } from "../model/uuid.ts";
import type { Tree } from "../posix/tree.ts";
import { Generations } from "./generations.ts";

/** The last claim to a VM name. */
export interface NameRecord {
  readonly vm: string;
  readonly host: string;
  /** The change in that host's journal that gives the VM the name. */
  readonly change: string;
}

export type NameRecords = Generations<NameRecord>;

/** The claims to VM names, by {@link nameKey}. */
export function nameRecords(tree: Tree): NameRecords {
  const uuid = z.string().refine(isUuid);
  return new Generations<NameRecord>({
    tree,
    directory: ".virtxd/names",
    schema: z.object({ vm: uuid, host: uuid, change: uuid }),
    called: "which VM has a name",
  });
}

export function nameKey(name: string): string {
  return createHash("md5").update(name).digest("hex");
}
