// SPDX-License-Identifier: GPL-2.0-or-later
import { architectureNamed } from "../../model/architecture.ts";
import { isOfFiles, poolPath } from "../../client/pools.ts";
import { requestFor } from "../../client/routes.ts";
import { parsePoolUrl, poolUrl } from "../../model/network_pool.ts";
import { IMAGES_ROOT, isBelow } from "../../model/paths.ts";
import { inNetworkPool } from "../../model/storage/disk_ref.ts";
import { lunId } from "../../model/storage/pool.ts";
import { volumeAt, volumePoolPath } from "../../model/storage/volume.ts";
import { given } from "../../std/given.ts";
import { selectLun } from "../changes/select_lun.ts";
import { readText } from "../changes/text_input.ts";
import { type Fields, requireNone, type Site } from "./kind.ts";
import type { ObjectApi } from "./objects.ts";

export const POOL: ObjectApi = {
  list: async ({ cluster }) =>
    (await cluster.storage()).items.flatMap<Fields & { name: string }>((pool) => {
      if (inNetworkPool(pool.name)) {
        const { servers, user } = parsePoolUrl(pool.source);
        return { name: pool.name, monitors: servers, user };
      }
      if (pool.kind === "lvm") return { name: volumeAt(pool.name).pool, lun: pool.source };
      return isOfFiles(pool) && isBelow(pool.name, IMAGES_ROOT)
        ? { name: pool.name.slice(IMAGES_ROOT.length + 1), ...pool.backups_only && { backups_only: true } }
        : [];
    }),
  complete: async ({ lun, monitors, user, key_file, backups_only }, { cluster }, now) =>
    given({
      lun: lun && (await selectLun(cluster, String(lun))).source,
      monitors: monitors && String(monitors).split(/\s*,\s*/),
      user: user && String(user).replace(/^client\./, ""),
      backups_only: backups_only || undefined,
      key_file: now ? undefined : key_file, // the cluster has the key by then
    }),
  async write(name, fields) {
    const { lun, monitors, user, key_file } = fields, isRemote = inNetworkPool(name);
    requireNone(
      ["monitors", "user", "key_file"].filter((field) => Boolean(fields[field]) !== isRemote).map((
        field,
      ) => ({
        field,
        message: isRemote ? "is needed to add the pool" : "is only for a pool with a name like rbd://vms",
      })),
    );
    if (fields.backups_only && (isRemote || lun)) {
      requireNone([{ field: "backups_only", message: "is only for file pools" }]);
    }
    if (isRemote) {
      if (lun) requireNone([{ field: "lun", message: "is only for LVM pools" }]);
      const url = poolUrl({ path: name, servers: [String(monitors)], user: String(user) });
      return requestFor("POST /network-pools", { body: { url, key: await readText(String(key_file)) } });
    }
    if (/^\/|\/$/.test(name)) {
      requireNone([{ field: "name", message: `must be like fast, for ${poolPath("fast")}` }]);
    }
    return lun === undefined
      ? requestFor("POST /storage", {
        body: { path: poolPath(name), backups_only: fields.backups_only ? true : undefined },
      })
      : requestFor("POST /storage/{uuid}/pool", { uuid: lunId(String(lun)), body: { name } });
  },
};

/** The paths of the pools that this run adds, by name. */
export function newPools({ planned }: Site): ReadonlyMap<string, string> {
  const pools = new Map<string, string>();
  for (const [id, { action, wanted }] of planned) {
    if (id.startsWith("secret/")) continue;
    if (!id.startsWith("pool/")) break; // they are planned next
    const name = id.slice("pool/".length);
    if (action === "create") pools.set(name, wanted?.lun ? volumePoolPath(name) : poolPath(name));
  }
  return pools;
}

/** The ID of the new pool that has a path, if one has. */
export function newPoolOf(site: Site, path: string): string | undefined {
  const [name] = [...newPools(site)].find(([, pool]) => `${path}/`.startsWith(`${pool}/`)) ?? [];
  return name && `pool/${name}`;
}

export const IMAGE: ObjectApi = {
  list: async ({ cluster }) =>
    (await cluster.call("GET /images")).items.map(({ name, origin, vmdef }) => ({
      name,
      from: vmdef ? undefined : origin || undefined,
    })),
  // The cluster keeps no checksum. That and the architecture only count when the image is added.
  complete: (fields, _, now) =>
    now ? { from: now.from && withoutSecrets(String(fields.from ?? now.from)) } : fields,
  write: (name, { from = "", checksum = "", arch }) =>
    requestFor("POST /images", {
      body: { name, from: String(from), checksum: String(checksum), arch: architectureNamed(String(arch)) },
    }),
  shown: (fields) => ({ ...fields, from: withoutSecrets(String(fields.from ?? "")) }),
};

function withoutSecrets(from: string): string {
  const url = /^https?:/i.test(from) ? URL.parse(from) : null;
  return url === null ? from : url.origin + url.pathname;
}
