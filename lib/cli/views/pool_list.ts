// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolItem, PoolList, PoolOnHost } from "../../client/storage.ts";
import type { Context } from "../core/command.ts";
import type { Style } from "../output/colours.ts";
import type { DetailLine } from "../output/details.ts";
import { age, instantOrNull } from "../output/human.ts";
import type { View } from "../output/printer.ts";
import { sanitize } from "../output/sanitize.ts";
import { isAlarming, sizeText, statusText } from "./pool_words.ts";

/** Names the hosts of which it is not known what they see, on standard error. */
export function printMissing({ err }: Context, missing: PoolList["missing"]): void {
  for (const { name, reason } of missing) {
    err.line(`No storage report from host ${sanitize(name)}: ${sanitize(reason)}`);
  }
}

/** Pools and LUNs as `storage list` prints them. */
export function poolListView(
  o: { readonly hostName: (uuid: string) => string; readonly now: number; readonly hasLuns?: boolean },
): View<PoolItem> {
  const { hostName, now } = o;
  const namesOf = (hosts: readonly PoolOnHost[]) => hosts.map(({ host }) => hostName(host)).sort();
  return {
    name: ({ name }) => name,
    columns: [
      { heading: "PATH", text: ({ name }) => name, minWidth: 8 },
      {
        heading: "HEALTH",
        text: (pool) => statusText(pool, hostName),
        style: poolStyle,
        minWidth: 12,
      },
      { heading: "KIND", text: ({ kind, type }) => type === "iscsi" ? type : kind, spare: 3 },
      { heading: "CAPACITY", text: ({ capacity }) => sizeText(capacity), right: true, spare: 2 },
      { heading: "FREE", text: ({ free }) => sizeText(free), right: true },
      { heading: "VMS", text: ({ vms }) => String(vms.length), right: true, spare: 1 },
      { heading: "HOSTS", text: ({ hosts }) => namesOf(hosts.filter(isReached)).join(", ") || "-", spare: 4 },
      { heading: "GUARD", text: (pool) => guardText(pool, hostName), wide: !o.hasLuns },
      { heading: "SOURCE", text: ({ source }) => source, wide: true },
      { heading: "LATENCY", text: ({ latency }) => `${latency}ms`, right: true, wide: true },
      { heading: "MEASURED", text: ({ ts }) => age(ts, now), right: true, wide: true },
      { heading: "UUID", text: ({ uuid }) => uuid, wide: true },
    ],
    record: (pool) => ({
      uuid: pool.uuid,
      path: pool.name,
      health: pool.health,
      kind: pool.kind,
      type: pool.type,
      source: pool.source,
      capacity: pool.capacity ?? null,
      free: pool.free ?? null,
      latency: pool.latency,
      measured: instantOrNull(pool.ts),
      lease: pool.lease ?? null,
      guard: pool.guard ?? null,
      assigned: pool.assigned === undefined ? null : hostName(pool.assigned),
      fence: pool.fence ?? false,
      wipe: pool.wipe?.state ?? null,
      failed_check: failedCheckRecord(pool),
      backups_only: pool.backups_only ?? false,
      encryption: pool.encryption ?? "unknown",
      hosts: hostsByName(pool, hostName).map(({ host, ts, ...look }) => ({
        name: hostName(host),
        uuid: host,
        ...look,
        measured: instantOrNull(ts),
      })),
      vms: pool.vms,
      ...pool.volumes && { volumes: pool.volumes.map((volume) => ({ ...volume, vm: volume.vm ?? null })) },
    }),
  };
}

/** A line of details: "12GiB of 20GiB free, ok". */
export function poolLine(pool: PoolItem, hostName: (uuid: string) => string): DetailLine {
  const room = pool.free === undefined ? "" : `${sizeText(pool.free)} of ${sizeText(pool.capacity)} free, `;
  const style = poolStyle(pool);
  return [
    "Pool",
    `${pool.name}: ${room}${statusText(pool, hostName)}`,
    style === "green" ? undefined : style,
  ];
}

/** The same for programs. */
export function poolRecord(
  pool: PoolItem,
): Readonly<Record<string, unknown>> {
  const { name, kind, health, capacity, free, hosts } = pool;
  const warnings = [...new Set(hosts.flatMap(({ warnings }) => warnings.map(({ code }) => code)))];
  return {
    path: name,
    kind,
    health,
    capacity: capacity ?? null,
    free: free ?? null,
    warnings,
    failed_check: failedCheckRecord(pool),
  };
}

function failedCheckRecord({ failed_check: failed }: PoolItem): Readonly<Record<string, unknown>> | null {
  if (failed === undefined) return null;
  return {
    checked: instantOrNull(failed.ts),
    refuses_disks: failed.refuses_disks,
    hosts: failed.hosts.map(({ host, name, problems }) => ({ name, uuid: host, problems })),
  };
}

/** What each host sees of a pool, by the hosts' names. */
export function hostsByName({ hosts }: PoolItem, hostName: (uuid: string) => string): readonly PoolOnHost[] {
  return hosts.toSorted((a, b) => hostName(a.host) < hostName(b.host) ? -1 : 1);
}

/** What keeps a LUN from two guests: a lease, or that it belongs to one host. */
export function guardText({ guard, assigned, fence }: PoolItem, hostName: (uuid: string) => string): string {
  const host = assigned === undefined ? "its VM's host" : hostName(assigned);
  return (guard === "host" ? `only ${host}` : guard ?? "-") + (fence ? ", fenced" : "");
}

export function poolStyle(
  { health, hosts = [], failed_check: failed }: Pick<PoolItem, "health"> & Partial<PoolItem>,
): Style | undefined {
  if (failed || isAlarming({ hosts })) return "red";
  if (health === "not_allowed") return undefined;
  return health === "ok" ? "green" : "red";
}

/** Whether the host can at least read it. */
function isReached({ health }: PoolOnHost): boolean {
  return ["ok", "not_allowed", "read_only"].includes(health);
}
