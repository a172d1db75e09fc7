// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { poolId } from "../model/storage/pool.ts";
import { isUuid } from "../model/uuid.ts";
import { isPoolName, volumePoolPath } from "../model/storage/volume.ts";
import type { VolumePoolRecord, VolumePoolRecords } from "../storage/drivers/lvm/volume_pool_records.ts";
import type { ClusterObjects, ObjectKind } from "./cluster_objects.ts";

export const VOLUME_POOLS: ObjectKind<VolumePoolRecord | undefined> = {
  name: "volume-pools",
  called: "the LVM pools",
  schema: z.object({
    name: z.string().refine(isPoolName),
    lun: z.string(),
    ready: z.boolean(),
    changing: z.string().refine(isUuid).optional(),
  }),
  absent: undefined,
  naming: { keyOf: (name) => poolId(volumePoolPath(name)), nameOf: ({ name }) => name },
  allowsUnsigned: true,
};

/** The pools as the storage layer needs them. */
export function volumePoolRecords(pools: ClusterObjects<VolumePoolRecord | undefined>): VolumePoolRecords {
  return {
    find: (name) => pools.of(name),
    all: async () => [...(await pools.all()).values()],
    cached: () => [...pools.cached.values()],
    change: (name, edit) => pools.change(name, edit),
  };
}
