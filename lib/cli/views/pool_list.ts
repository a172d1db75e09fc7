// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolItem, PoolList, PoolOnHost } from "../../client/storage.ts";
import type { Context } from "../core/command.ts";
import type { Style } from "../output/colours.ts";
import { age, amount, instantOrNull } from "../output/human.ts";
import type { View } from "../output/printer.ts";
import { sanitize } from "../output/sanitize.ts";

const HEALTH_WORDS: ReadonlyMap<string, string> = new Map([
  ["not_allowed", "not for VMs"],
  ["read_only", "read-only"],
  ["other_storage", "another storage"],
  ["not_mounted", "not mounted"],
  ["silent", "does not answer"],
]);

/** Names the hosts of which it is not known what they see, on standard error. */
export function printMissing({ err }: Context, missing: PoolList["missing"]): void {
  for (const { name, reason } of missing) {
    err.line(`What host ${sanitize(name)} sees is missing: ${sanitize(reason)}`);
  }
}

/** Pools and LUNs as `storage list` prints them. */
export function poolListView(
  o: { readonly hostName: (uuid: string) => string; readonly now: number; readonly hasLuns?: boolean },
): View<PoolItem> {
  const { hostName, now } = o;
  const namesOf = (hosts: readonly PoolOnHost[]) => hosts.map(({ host }) => hostName(host)).sort();
  const healthText = ({ health, hosts, wipe }: PoolItem) => {
    if (health === "ok" && wipe) return wipeText(wipe, hostName);
    if (health === "ok") return hosts.some(({ flaws }) => flaws.length > 0) ? "ok, but badly mounted" : "ok";
    return `${healthWord(health)} on ${namesOf(hosts.filter((each) => each.health === health)).join(", ")}`;
  };
  return {
    name: ({ name }) => name,
    columns: [
      { heading: "PATH", text: ({ name }) => name, minWidth: 8 },
      { heading: "HEALTH", text: healthText, style: poolStyle, minWidth: 12 },
      { heading: "KIND", text: ({ kind }) => kind, spare: 3 },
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
      wipe: pool.wipe?.state ?? null,
      hosts: hostsByName(pool, hostName).map(({ host, ts, ...look }) => ({
        name: hostName(host),
        uuid: host,
        ...look,
        measured: instantOrNull(ts),
      })),
      vms: pool.vms,
    }),
  };
}

/** What each host sees of a pool, by the hosts' names. */
export function hostsByName({ hosts }: PoolItem, hostName: (uuid: string) => string): readonly PoolOnHost[] {
  return hosts.toSorted((a, b) => hostName(a.host) < hostName(b.host) ? -1 : 1);
}

/** What keeps a LUN from two guests: a lease, or that it belongs to one host. */
export function guardText({ guard, assigned }: PoolItem, hostName: (uuid: string) => string): string {
  if (guard !== "host") return guard ?? "-";
  return assigned === undefined ? "only its VM's host" : `only ${hostName(assigned)}`;
}

/** The state of a wipe that has not completed. */
export function wipeText(wipe: NonNullable<PoolItem["wipe"]>, hostName: (uuid: string) => string): string {
  return wipe.state === "running" ? `being wiped by ${hostName(wipe.host)}` : "not wiped completely";
}

/** "does not answer" for `silent`. */
export function healthWord(health: string): string {
  return HEALTH_WORDS.get(health) ?? health;
}

export function poolStyle({ health }: { readonly health: string }): Style | undefined {
  if (health === "not_allowed") return undefined;
  return health === "ok" ? "green" : "red";
}

/** A size in MiB that may be unknown. */
export function sizeText(mib: number | undefined): string {
  return mib === undefined ? "-" : amount(mib);
}

/** Whether the host can at least read it. */
function isReached({ health }: PoolOnHost): boolean {
  return ["ok", "not_allowed", "read_only"].includes(health);
}
