// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { poolId } from "../model/pool.ts";
import { isUuid } from "../model/uuid.ts";
import { isPoolName, volumePoolPath } from "../model/volume.ts";
import type { Tree } from "../posix/tree.ts";
import type { VolumePoolRecord, VolumePoolRecords } from "../storage/volume_pool_records.ts";
import { Generations } from "./generations.ts";

/** The records of the pools of volumes, by poolId. Fields of later versions are kept. */
export function volumePoolRecords(tree: Tree): VolumePoolRecords {
  const records = new Generations<VolumePoolRecord>({
    tree,
    directory: ".virtxd/volume-pools",
    schema: z.looseObject({
      name: z.string().refine(isPoolName),
      lun: z.string(),
      ready: z.boolean(),
      changing: z.string().refine(isUuid).optional(),
    }),
    called: "the LVM pools",
  });
  const keyOf = (name: string) => poolId(volumePoolPath(name));
  return {
    find: async (name) => (await records.read(keyOf(name)))?.value,
    async all() {
      const found = await Promise.all((await records.keys()).map((key) => records.read(key)));
      return found.flatMap((record) => record?.value ?? []);
    },
    async change(name, change) {
      const before = await records.update(keyOf(name), (now) => {
        const value = change(now?.value);
        return Promise.resolve(value === now?.value ? undefined : { value });
      });
      return before?.value;
    },
  };
}
