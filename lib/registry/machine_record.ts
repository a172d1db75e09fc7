// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { noFault } from "../std/fault.ts";
import type { Machine } from "../model/cluster/machine.ts";
import type { Logger } from "../diagnostics/log.ts";
import { isUuid } from "../model/uuid.ts";
import type { Tree } from "../posix/tree.ts";
import { StoredMachine } from "../storage/stored_machine.ts";
import { RecordDirectory } from "./record_directory.ts";

/** The machine that owns a host UUID. */
export interface MachineRecord {
  /** The host's UUID. */
  readonly host: string;
  /** The host's name. */
  readonly name: string;
  readonly machine: Machine;
}

export type MachineRecords = RecordDirectory<MachineRecord>;

const StoredRecord = z.object({ host: z.string().refine(isUuid), name: z.string(), machine: StoredMachine });

/** The machine that owns each host UUID. */
export function machineRecords({ tree, log }: { readonly tree: Tree; readonly log: Logger }): MachineRecords {
  return new RecordDirectory<MachineRecord>({
    tree,
    directory: ".virtxd/machines",
    schema: StoredRecord,
    id: ({ host }) => host,
    called: "which machine a host is",
    log,
    fault: noFault,
  });
}
