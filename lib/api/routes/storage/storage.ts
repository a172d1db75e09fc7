// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../../cluster/inventory/inventory.ts";
import { VirtxError } from "../../../model/error.ts";
import { msg } from "../../../model/message.ts";
import { isIscsi } from "../../../model/storage/iscsi.ts";
import { networkAddress, poolUrl } from "../../../model/network_pool.ts";
import { isBelow } from "../../../model/paths.ts";
import {
  type HostFailure,
  lunId,
  POOL_HEALTH,
  POOL_KINDS,
  type PoolFigures,
  type PoolHealth,
  poolId,
} from "../../../model/storage/pool.ts";
import { maySee } from "../../../model/access/principal.ts";
import { volumePoolPath } from "../../../model/storage/volume.ts";
import { respondJson } from "../../../http/respond.ts";
import { awaitedLater } from "../../../std/background.ts";
import { listed } from "../../../std/listed.ts";
import { toMiB } from "../../../storage/image.ts";
import { sameClientWarnings } from "../../../storage/nfs_client.ts";
import type { LunUseCases, PoolUseCases, UsedLun, UsedPool } from "../../../vm/interfaces/use_cases.ts";
import type { VolumePoolUseCases, VolumePoolView } from "../../../vm/interfaces/volume_pools.ts";
import type { NetworkPoolService, NetworkPoolView } from "../../../vm/network_pools.ts";
import { Uuid } from "../../../wire/fields.ts";
import {
  PoolAnswerSchema,
  type PoolJson,
  type PoolListJson,
  PoolListSchema,
  type PoolOnHostJson,
} from "../../../wire/storage.ts";
import * as z from "../../../wire/zod.ts";
import { askHosts } from "../../pipeline/ask_hosts.ts";
import type { Endpoints } from "../../pipeline/endpoints.ts";
import type { Exchange } from "../../pipeline/exchange.ts";
import type { Forwarder } from "../../pipeline/forwarder.ts";
import { tagged } from "../../pipeline/object_change.ts";
import { lunSettings } from "../../../registry/lun_record.ts";
import { byName } from "../../../std/by_name.ts";

const StorageListQuery = z.strictObject({
  host: Uuid.optional().openapi({ description: "Only what this host sees. By default, all hosts are asked" }),
  path: z.string().optional().openapi({ description: "Part of the path" }),
});

export type NetworkPoolUseCases = Pick<
  NetworkPoolService,
  "paths" | "list" | "add" | "forget" | "volumes" | "deleteVolume"
>;

/** Dependencies of the operations below. */
export interface PoolLookup {
  readonly pools: PoolUseCases;
  readonly luns?: LunUseCases | undefined;
  readonly volumePools?: VolumePoolUseCases | undefined;
  readonly networkPools?: NetworkPoolUseCases | undefined;
  readonly inventory: Inventory;
  readonly hostUuid: string;
  readonly forwarder: Forwarder;
}

/** Operations that show the pools of files, and the LUNs. */
export function addStorageOperations(endpoints: Endpoints, o: PoolLookup): void {
  endpoints.add({
    id: "StorageList",
    access: "viewer",
    method: "get",
    path: "/storage",
    tag: "Storage",
    summary: "List the pools and the LUNs",
    description:
      "Pools are the storage at /vms, and each file system that is mounted below /vms/ds. All hosts are " +
      "asked, and answer from memory, even while the storage hangs. The answer names those that did not " +
      "respond.",
    query: StorageListQuery,
    at: ({ query: { host } }) => host,
    isFiltered: true,
    answers: { 200: { description: "The pools", schema: PoolListSchema } },
    failures: ["not_found"],
  }, async ({ query: { host, path = "" }, exchange }) => {
    const list = await collect(o, exchange, host);
    const wanted = (pools: readonly PoolJson[]) => pools.filter((pool) => pool.path.includes(path));
    return respondJson(200, {
      ...list,
      items: wanted(list.items),
      luns: wanted(list.luns),
      lvm: wanted(list.lvm),
      network: wanted(list.network),
    });
  });

  endpoints.add({
    id: "StorageGet",
    access: "viewer",
    method: "get",
    path: "/storage/{uuid}",
    tag: "Storage",
    summary: "Get a pool or a LUN",
    description:
      "Any host answers, as StorageList does. A LUN has an ETag, which covers its host and its fence.",
    isFiltered: true,
    answers: { 200: { description: "The pool", schema: PoolAnswerSchema } },
    failures: ["not_found"],
  }, async ({ uuid, exchange }) => {
    const { items, luns, lvm, network, missing } = await collect(o, exchange);
    const pool = [...items, ...lvm, ...network, ...luns].find((pool) => pool.uuid === uuid);
    if (
      pool && network.includes(pool) && pool.hosts.some((one) => one.host === o.hostUuid && isAllowed(one))
    ) {
      pool.volumes = await o.networkPools?.volumes(pool.path);
    }
    // A LUN has no guard if its record could not be read.
    if (pool?.guard && luns.includes(pool)) {
      return tagged(lunSettings({ host: pool.assigned, fence: pool.fence }), { ...pool, missing });
    }
    if (pool !== undefined) return respondJson(200, { ...pool, missing });
    const names = missing.map(({ name }) => name).join(", ");
    const unsure = names === "" ? "" : msg`; it is not known what ${names} has`;
    throw new VirtxError("no_such_pool", msg`Cannot get pool ${uuid}: no host has it${unsure}`);
  });
}

/** The pools, LUNs and paused guests of this host. */
async function ownList(
  { pools, luns, volumePools, networkPools, hostUuid }: PoolLookup,
): Promise<PoolListJson> {
  const network = awaitedLater(networkPools?.list() ?? Promise.resolve([]));
  const ofVolumes = awaitedLater(volumePools?.list() ?? Promise.resolve([]));
  const found = (await pools.luns()).map((lun) => lunJson(lun, hostUuid));
  const stateOf = found.length === 0 ? undefined : await luns?.states();
  return {
    items: pools.list().map((pool) => toJson(pool, hostUuid)),
    luns: found.map((lun) => ({ ...lun, ...stateOf?.({ name: lun.source, vms: lun.vms }) })),
    lvm: (await ofVolumes).map((pool) => volumePoolJson(pool, hostUuid, pools.volumeUsers())),
    network: (await network).map((pool) => networkPoolJson(pool, hostUuid, pools.volumeUsers())),
    paused: Array.from(pools.paused(), ([vm, { why, since }]) => ({ vm, host: hostUuid, why, since })),
    missing: [],
  };
}

function networkPoolJson(pool: NetworkPoolView, host: string, users: ReadonlyMap<string, string>): PoolJson {
  const type = networkAddress(pool.path).protocol, kind = POOL_KINDS.find((one) => one === type) ?? "shared";
  const vms = [...users].flatMap(([volume, vm]) => isBelow(volume, pool.path) ? [vm] : []);
  return toJson({ ...pool, kind, type, source: poolUrl(pool), flaws: [], lease: undefined, vms }, host);
}

function toJson(
  pool: Omit<UsedPool, "figures"> & { readonly figures?: Partial<PoolFigures> | undefined },
  host: string,
): PoolJson {
  const { path, kind, type, source, figures, fault, flaws, lease, vms, warnings = [], client } = pool;
  const health = fault?.health ?? "ok";
  const look = { latency: figures?.latency ?? 0, ts: figures?.ts ?? 0 };
  return {
    uuid: poolId(path),
    path,
    kind,
    type,
    source,
    ...(figures && { capacity: figures.capacity, free: figures.free }),
    health,
    ...look,
    ...(lease !== undefined && { lease }),
    ...(pool.failures && { failed_check: failedCheckJson(pool.failures) }),
    ...(pool.isBackupsOnly && { backups_only: true }),
    ...(pool.assignedHost && { assigned: pool.assignedHost }),
    ...(pool.encryption && { encryption: pool.encryption }),
    hosts: [{
      host,
      health,
      reason: fault?.reason ?? "",
      flaws: [...flaws],
      source,
      ...look,
      ...(warnings.length > 0 && { warnings: [...warnings] }),
      ...(client !== undefined && { client }),
    }],
    vms: [...vms],
  };
}

function failedCheckJson(failures: readonly HostFailure[]): PoolJson["failed_check"] {
  return {
    ts: Math.max(...failures.map(({ ts }) => ts)),
    refuses_disks: failures.some(({ missesLocks }) => missesLocks),
    hosts: failures.map(({ host, name, problems }) => ({ host, name, problems: [...problems] })),
  };
}

/** Leaves out the failures of hosts that the user may not see. */
function withVisibleFailures(pool: PoolJson, principal: Asker["principal"]): PoolJson {
  const failed = pool.failed_check;
  if (failed === undefined) return pool;
  const hosts = failed.hosts.filter(({ host }) => maySee(principal, host));
  return { ...pool, failed_check: { ...failed, hosts } };
}

/** @param users see PoolUseCases.volumeUsers */
function volumePoolJson(
  { name, lun, report, fault, warnings = [] }: VolumePoolView,
  host: string,
  users: ReadonlyMap<string, string>,
): PoolJson {
  const path = volumePoolPath(name);
  const look = { health: fault?.health ?? "ok", latency: report?.latency ?? 0, ts: report?.ts ?? 0 } as const;
  const volumes = report?.volumes.map(({ name, bytes }) => ({
    name,
    size: toMiB(bytes),
    vm: users.get(`${path}/${name}`),
  }));
  return {
    uuid: poolId(path),
    path,
    kind: "lvm",
    type: "lvm",
    source: lun,
    ...(report && { capacity: toMiB(report.bytes), free: toMiB(report.freeBytes) }),
    ...look,
    guard: "lease",
    volumes: volumes?.sort(byName),
    hosts: [{
      host,
      reason: fault?.reason ?? "",
      flaws: [],
      source: lun,
      ...look,
      ...(warnings.length > 0 && { warnings: [...warnings] }),
    }],
    vms: [...new Set([...users].flatMap(([volume, vm]) => isBelow(volume, path) ? [vm] : []))].sort(),
  };
}

function lunJson({ name, path, sizeMiB, refusal, fault, vms }: UsedLun, host: string): PoolJson {
  const health = fault?.health ?? (refusal === undefined ? "ok" : "not_allowed");
  const look = { health, latency: 0, ts: 0 } as const;
  return {
    uuid: lunId(name),
    path,
    kind: "lun",
    type: isIscsi(path) ? "iscsi" : "block",
    source: name,
    capacity: sizeMiB,
    ...look,
    hosts: [{ host, reason: fault?.reason ?? refusal ?? "", flaws: [], source: path, ...look }],
    vms: [...vms],
  };
}

/** Who asks for the pools. Without a request, the hosts are asked even if the client goes away. */
export type Asker = Pick<Exchange, "principal"> & Partial<Pick<Exchange, "request">>;

/**
 * Asks the hosts that the user may see, and merges what they see.
 * @param only one of them alone
 * @param options withPooledLuns: also list the LUNs that are pools of volumes
 */
export async function collect(
  o: PoolLookup,
  { principal, request }: Asker,
  only?: string,
  { withPooledLuns = only !== undefined } = {},
): Promise<PoolListJson> {
  const { inventory, hostUuid, forwarder } = o;
  const isAsked = (host: string) => (only ?? host) === host && maySee(principal, host);
  const lists = new Map(isAsked(hostUuid) ? [[hostUuid, await ownList(o)]] : []);
  const others = [...inventory.hosts()].filter(({ uuid }) => uuid !== hostUuid && isAsked(uuid));
  const missing = await askHosts(others, {
    forwarder,
    path: (host) => `/storage?host=${host}`,
    take: (answer, host) => {
      const { success, data } = PoolListSchema.safeParse(answer);
      if (!success) throw new VirtxError("unreachable", msg`its answer is not a list of pools`);
      lists.set(host, data);
    },
    signal: request?.signal ?? new AbortController().signal,
  });
  const lvm = mergeVolumePools(lists, "lvm");
  return {
    lvm,
    network: mergeVolumePools(lists, "network"),
    items: mergePools(lists).map((pool) => withVisibleFailures(withSameClients(pool, inventory), principal)),
    luns: mergeLuns([...lists.values()].flatMap(({ luns }) => luns))
      .filter(({ hosts, vms }) =>
        only !== undefined || hosts.length > 1 || vms.length > 0 || hosts.some(isAllowed)
      )
      .filter(({ source }) => withPooledLuns || lvm.every((pool) => pool.source !== source)),
    paused: [...lists].flatMap(([host, { paused }]) => paused.map((guest) => ({ ...guest, host }))),
    missing,
  };
}

/**
 * The pools of several hosts, by path. A host that lacks a pool has nothing mounted there, unless the
 * pool is assigned to another.
 * @param lists what each host says of itself alone, by its UUID
 */
function mergePools(
  lists: ReadonlyMap<string, Pick<PoolListJson, "items">>,
  lacking = unmounted,
): PoolJson[] {
  const paths = new Set([...lists.values()].flatMap(({ items }) => items.map(({ path }) => path)));
  return [...paths].sort().flatMap((path) => {
    const found = [...lists].map(([host, { items }]) => ({
      host,
      pool: items.find((item) => item.path === path),
    }));
    const seen = found.flatMap(({ pool }) => pool ?? []);
    const [best] = seen.toSorted((a, b) => rank(a.health) - rank(b.health) || b.ts - a.ts);
    if (best === undefined) return [];
    const hosts = found.map(({ host, pool }) => ({ ...pool?.hosts[0] ?? lacking(path), host }))
      .filter(({ host, health }) => health !== "not_mounted" || host === (best.assigned ?? host));
    const [worst = best.health] = hosts.map(({ health }) => health).sort((a, b) => rank(b) - rank(a));
    const vms = [...new Set(seen.flatMap((pool) => pool.vms))].sort();
    const [failed] = seen.flatMap((pool) => pool.failed_check ?? []).sort((a, b) => b.ts - a.ts);
    return [{
      ...best,
      uuid: poolId(path),
      health: worst,
      ...failed && { failed_check: failed },
      ...seen.some((pool) => pool.backups_only) && { backups_only: true as const },
      ...seen.some((pool) => pool.encryption) && { encryption: commonEncryption(seen) },
      hosts,
      vms,
    }];
  });
}

/** Each host has its own local pool, and mounts a shared one in its own way. */
function commonEncryption(seen: readonly PoolJson[]): PoolJson["encryption"] {
  const kinds = new Set(seen.filter(({ health }) => health !== "not_mounted").map((pool) => pool.encryption));
  const [first = "unknown"] = kinds;
  return kinds.has("none") ? "none" : kinds.size === 1 ? first : "unknown";
}

/** The same for pools of volumes. Each host only knows which volumes its own VMs have. */
function mergeVolumePools(lists: ReadonlyMap<string, PoolListJson>, part: "lvm" | "network"): PoolJson[] {
  const reason = "it knows no such pool: it may be unable to read /vms";
  const pools = mergePools(
    new Map(Array.from(lists, ([host, list]) => [host, { items: list[part] }])),
    (path) => ({ ...unmounted(path), health: "unusable", reason }),
  );
  return pools.map((pool) => {
    const told = [...lists.values()].flatMap(({ lvm }) => lvm).filter(({ path }) => path === pool.path)
      .flatMap(({ volumes = [] }) => volumes);
    const users = new Map(told.flatMap(({ name, vm }) => vm === undefined ? [] : [[name, vm] as const]));
    return { ...pool, volumes: pool.volumes?.map((volume) => ({ ...volume, vm: users.get(volume.name) })) };
  });
}

/** Adds a warning for each host that the pool's NFS server may take for another one. */
function withSameClients(pool: PoolJson, inventory: Inventory): PoolJson {
  const clients = Map.groupBy(pool.hosts, ({ client }) => client);
  const hosts = pool.hosts.map((one) => {
    if (one.client === undefined) return one;
    const others = (clients.get(one.client) ?? []).filter((other) => other !== one)
      .map(({ host }) => inventory.host(host)?.def.name ?? host);
    const warnings = [...sameClientWarnings(pool.path, one.client, listed(others)), ...one.warnings ?? []];
    return warnings.length === 0 ? one : { ...one, warnings };
  });
  return { ...pool, hosts };
}

/**
 * The LUNs of several hosts, by their world-wide names. Most disks that one host reaches alone are its own.
 */
function mergeLuns(luns: readonly PoolJson[]): PoolJson[] {
  const found = Map.groupBy(luns, ({ source }) => source);
  return [...found.values()].flatMap((same) => {
    const first = same.find(({ guard }) => guard === "host") ?? same.find(({ guard }) => guard) ?? same[0];
    if (first === undefined) return [];
    const hosts = same.flatMap(({ hosts }) => hosts);
    const [health = first.health] = hosts.map(({ health }) => health).sort((a, b) => rank(b) - rank(a));
    return [{ ...first, health, hosts, vms: [...new Set(same.flatMap(({ vms }) => vms))].sort() }];
  }).sort((a, b) => a.source < b.source ? -1 : 1);
}

function isAllowed({ health }: PoolOnHostJson): boolean {
  return health === "ok";
}

function unmounted(path: string): Omit<PoolOnHostJson, "host"> {
  const reason = `no file system is mounted at ${path}`;
  return { health: "not_mounted", reason, flaws: [], source: "", latency: 0, ts: 0 };
}

function rank(health: PoolHealth): number {
  return POOL_HEALTH.indexOf(health);
}
