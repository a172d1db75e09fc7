// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Logger } from "../diagnostics/log.ts";
import { isUuid } from "../model/uuid.ts";
import type { Tree } from "../posix/tree.ts";
import { noFault } from "../std/fault.ts";
import { RecordDirectory } from "./record_directory.ts";

/** The backing files that the linked clones of a host use. */
export interface BaseRecord {
  /** The host's UUID. */
  readonly host: string;
  /** The paths on that host, as the images name them. */
  readonly bases: readonly string[];
}

export type BaseRecords = RecordDirectory<BaseRecord>;

/** The backing files of the images of all hosts, by host. A host without any has no record. */
export function baseRecords({ tree, log }: { readonly tree: Tree; readonly log: Logger }): BaseRecords {
  return new RecordDirectory<BaseRecord>({
    tree,
    directory: ".virtxd/bases",
    schema: z.object({ host: z.string().refine(isUuid), bases: z.array(z.string()) }),
    id: ({ host }) => host,
    called: "the list of backing files",
    log,
    fault: noFault,
  });
}
