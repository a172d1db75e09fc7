// SPDX-License-Identifier: GPL-2.0-or-later
import { isOfFiles, poolPath } from "../../client/pools.ts";
import { requestFor } from "../../client/routes.ts";
import { IMAGES_ROOT, isBelow } from "../../model/paths.ts";
import { lunId } from "../../model/storage/pool.ts";
import { volumeAt } from "../../model/storage/volume.ts";
import { selectLun } from "../changes/select_lun.ts";
import { requireNone } from "./kind.ts";
import type { ObjectApi } from "./objects.ts";

export const POOL: ObjectApi = {
  list: async ({ cluster }) =>
    (await cluster.storage()).items.flatMap((pool) => {
      if (pool.kind === "lvm") return { name: volumeAt(pool.name).pool, lun: pool.source };
      return isOfFiles(pool) && isBelow(pool.name, IMAGES_ROOT)
        ? { name: pool.name.slice(IMAGES_ROOT.length + 1) }
        : [];
    }),
  complete: async ({ lun }, { cluster }) =>
    lun === undefined ? {} : { lun: (await selectLun(cluster, String(lun))).source },
  write(name, { lun }) {
    if (/^\/|\/$/.test(name)) {
      requireNone([{ field: "name", message: `must be like fast, for ${poolPath("fast")}` }]);
    }
    return lun === undefined
      ? requestFor("POST /storage", { body: { path: poolPath(name) } })
      : requestFor("POST /storage/{uuid}/pool", { uuid: lunId(String(lun)), body: { name } });
  },
};

export const IMAGE: ObjectApi = {
  list: async ({ cluster }) =>
    (await cluster.call("GET /images")).items.map(({ name, origin, vmdef }) => ({
      name,
      from: vmdef ? undefined : origin || undefined,
    })),
  // The cluster keeps no checksum.
  complete: (fields, _, now) =>
    now ? { from: now.from && withoutSecrets(String(fields.from ?? now.from)) } : fields,
  write: (name, { from = "", checksum = "" }) =>
    requestFor("POST /images", { body: { name, from: String(from), checksum: String(checksum) } }),
  shown: (fields) => ({ ...fields, from: withoutSecrets(String(fields.from ?? "")) }),
};

function withoutSecrets(from: string): string {
  const url = /^https?:/i.test(from) ? URL.parse(from) : null;
  return url === null ? from : url.origin + url.pathname;
}
