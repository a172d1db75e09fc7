// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { IMAGES_ROOT } from "../model/paths.ts";
import { volumePoolPath } from "../model/volume.ts";
import type { Cluster } from "./cluster.ts";
import { fieldsOf } from "./fields.ts";
import { type PoolItem, type PoolWarning, readWarnings } from "./storage.ts";

/** A check has three steps, and a host that hangs delays each by half a minute. */
const CHECK_MS = 180_000;
/** How long a command waits for pools that it only shows besides. Hosts wait 3 s for each other. */
const ASIDE_MS = 5_000;

/** What the check of a pool has found on one host. */
export interface HostVerdict {
  /** UUID. */
  readonly host: string;
  readonly name: string;
  /** "ok", "failed" or "unknown". */
  readonly verdict: string;
  readonly problems: readonly string[];
  readonly warnings: readonly PoolWarning[];
  /** How long a write took in milliseconds, or undefined if there was none. */
  readonly latency: number | undefined;
}

/** The path that a user means by the name of a pool: "fast" and "/vms/ds/fast/" are /vms/ds/fast. */
export function poolPath(name: string): string {
  return (name.startsWith("/") ? name : `${IMAGES_ROOT}/${name}`).replace(/(?<=.)\/+$/, "");
}

/**
 * Finds a pool by its path or its name: "fast" is /vms/ds/fast, or the pool of volumes /dev/virtxd.fast.
 * @throws VirtxError ambiguous_name: there are both
 */
export function namedPool(name: string, pools: readonly PoolItem[]): PoolItem | undefined {
  const paths = [poolPath(name), volumePoolPath(name)];
  const [found, other] = pools.filter((pool) => paths.includes(pool.name));
  if (other === undefined || other.name === found?.name) return found;
  throw new VirtxError("ambiguous_name", `Two pools are called ${name}; write ${paths.join(" or ")}`);
}

/**
 * Finds a pool as {@link namedPool} does, a LUN by its world-wide name, or either as Cluster.resolve does.
 * @throws VirtxError not_found, conflict
 */
export async function findPool(cluster: Cluster, ref: string, pools: readonly PoolItem[]): Promise<PoolItem> {
  return namedPool(ref, pools) ??
    pools.find((pool) => !isOfFiles(pool) && pool.source === ref) ??
    await cluster.resolve(ref, pools, "pool");
}

/** Whether it is a pool of files, and not a LUN. */
export function isOfFiles({ kind }: PoolItem): boolean {
  return ["nfs", "shared", "local"].includes(kind);
}

/** Whether new disks can be made in it: files or volumes. */
export function isPool(pool: PoolItem): boolean {
  return isOfFiles(pool) || pool.kind === "lvm";
}

/** The pools, or none if the host does not tell them, as one with an earlier version. */
export async function poolsIfKnown(cluster: Cluster, host?: string): Promise<readonly PoolItem[]> {
  try {
    return (await cluster.storage({ host }, { timeoutMs: ASIDE_MS })).items.filter(isPool);
  } catch (error) {
    if (error instanceof VirtxError && error.kind !== "internal") return [];
    throw error;
  }
}

/** Checks a mount point on all hosts, and makes it a pool. @throws VirtxError conflict if the check fails */
export async function addPool({ server }: Cluster, path: string): Promise<readonly HostVerdict[]> {
  return readVerdicts((await server.request("POST", "/storage", { path }, { timeoutMs: CHECK_MS })).body);
}

/** Makes a LUN a pool of volumes. @param uuid that of the LUN */
export async function addLun(
  { server }: Cluster,
  uuid: string,
  name: string,
): Promise<readonly HostVerdict[]> {
  const { body } = await server.request("POST", `/storage/${uuid}/pool`, { name }, { timeoutMs: CHECK_MS });
  return readVerdicts(body);
}

/** Deletes a volume that no VM has. @param uuid that of its pool */
export async function deleteVolume({ server }: Cluster, uuid: string, name: string): Promise<void> {
  const path = `/storage/${uuid}/volumes?name=${encodeURIComponent(name)}`;
  await server.request("DELETE", path, undefined, { timeoutMs: CHECK_MS });
}

/** Checks a pool on all hosts. */
export async function checkPool({ server }: Cluster, uuid: string): Promise<readonly HostVerdict[]> {
  const { body } = await server.request("POST", `/storage/${uuid}/check`, undefined, { timeoutMs: CHECK_MS });
  return readVerdicts(body);
}

/** Makes the cluster forget a pool. With `force` also if some hosts do not answer. */
export async function forgetPool({ server }: Cluster, uuid: string, force: boolean): Promise<void> {
  await server.request("DELETE", `/storage/${uuid}?force=${force}`, undefined, { timeoutMs: CHECK_MS });
}

function readVerdicts(body: unknown): readonly HostVerdict[] {
  return fieldsOf(body, "the check of a pool").list("hosts").map((host) => ({
    host: host.text("host"),
    name: host.text("name"),
    verdict: host.text("verdict"),
    problems: host.texts("problems"),
    warnings: readWarnings(host),
    latency: host.numberOr("latency", undefined),
  }));
}
