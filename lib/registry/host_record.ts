// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import type { Hostdef } from "../model/cluster/host.ts";
import { INT16_MAX } from "../model/limits.ts";
import type { Tree } from "../posix/tree.ts";
import { isUuid } from "../model/uuid.ts";
import { Generations } from "./generations.ts";

/** The record of a host, for when no host can be asked about it. */
export interface HostRecord {
  readonly host: string;
  readonly def: Pick<Hostdef, "name" | "cpuarch" | "cpudef" | "osid" | "osv">;
}

export type HostRecords = Generations<HostRecord>;

/** The maximum length of a text in a record, longer than any real one. */
export const RECORDED_TEXT_MAX = 256;
const Text = z.string().max(RECORDED_TEXT_MAX);
const Count = z.int().min(0).max(INT16_MAX);

/** Unknown fields are dropped, so that later versions can add some. */
const StoredHost: z.ZodType<HostRecord> = z.object({
  host: z.string().refine(isUuid),
  def: z.object({
    name: Text,
    cpuarch: z.object({ arch: Text, vendor: Text }),
    cpudef: z.object({ model: Text, nodes: Count, sockets: Count, cores: Count, threads: Count }),
    osid: Text,
    osv: Text,
  }),
});

/** The directory of the records, relative to /vms. Each host has a directory in it. */
const HOST_RECORDS = ".virtxd/hosts";

/**
 * The hosts of the cluster, by UUID. Each host records itself. Hosts that do not (those of the
 * prototype) are recorded by others. A free key means that an administrator has removed the host. It remains
 * forever, because Serf, the registry or another host may still refer to it. So these records are never
 * swept.
 */
export function hostRecords(tree: Tree): HostRecords {
  return new Generations<HostRecord>({
    tree,
    directory: HOST_RECORDS,
    schema: StoredHost,
    called: "which hosts there are",
  });
}
