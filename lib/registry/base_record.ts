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
  /**
   * The VMs with an image that other hosts cannot read, and their backing files, by the paths that other
   * hosts know. A stored record may lack it.
   */
  readonly local?: readonly { readonly vm: string; readonly bases: readonly string[] }[] | undefined;
}

export type BaseRecords = RecordDirectory<BaseRecord>;

/** The backing files of the images of all hosts, by host. A host without any has no record. */
export function baseRecords({ tree, log }: { readonly tree: Tree; readonly log: Logger }): BaseRecords {
  const uuid = z.string().refine(isUuid);
  const bases = z.array(z.string());
  return new RecordDirectory<BaseRecord>({
    tree,
    directory: ".virtxd/bases",
    schema: z.object({ host: uuid, bases, local: z.array(z.object({ vm: uuid, bases })).optional() }),
    id: ({ host }) => host,
    called: "the list of backing files",
    log,
    fault: noFault,
  });
}
