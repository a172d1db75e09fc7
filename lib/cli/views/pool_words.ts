// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolItem, PoolOnHost } from "../../client/storage.ts";
import { amount } from "../output/human.ts";

const HEALTH_WORDS: ReadonlyMap<string, string> = new Map([
  ["not_allowed", "not for VMs"],
  ["read_only", "read-only"],
  ["other_storage", "another storage"],
  ["not_mounted", "not mounted"],
  ["silent", "does not answer"],
]);

/** The warnings that lists show in place of "ok", the worst first. */
const ALARMS: ReadonlyMap<string, string> = new Map([
  ["same_client", "same NFS client id"],
  ["full", "full"],
  ["slow", "slow"],
]);

/** The state of a pool in a few words, with the hosts that it concerns: "not mounted on virt2". */
export function healthText({ health, hosts, wipe }: PoolItem, hostName: (uuid: string) => string): string {
  const on = (some: readonly PoolOnHost[]) =>
    `on ${some.map(({ host }) => hostName(host)).sort().join(", ")}`;
  if (health !== "ok") return `${healthWord(health)} ${on(hosts.filter((each) => each.health === health))}`;
  if (wipe) return wipeText(wipe, hostName);
  for (const [code, words] of ALARMS) {
    const warned = hosts.filter(({ warnings }) => warnings.some((warning) => warning.code === code));
    if (warned.length > 0) return `${words} ${on(warned)}`;
  }
  return hosts.some(({ flaws }) => flaws.length > 0) ? "ok, but badly mounted" : "ok";
}

/** The health in lists, where a failed check replaces "ok". */
export function statusText(pool: PoolItem, hostName: (uuid: string) => string): string {
  const health = healthText(pool, hostName);
  if (pool.failed_check === undefined) return health;
  const failed = pool.failed_check.refuses_disks ? "check failed: no new disks" : "check failed";
  return health === "ok" ? failed : `${health}; ${failed}`;
}

/** Whether a host warns of something that harms VMs. */
export function isAlarming({ hosts }: Pick<PoolItem, "hosts">): boolean {
  return hosts.some(({ warnings }) => warnings.some(({ code }) => ALARMS.has(code)));
}

/** The state of a wipe that has not completed. */
export function wipeText(wipe: NonNullable<PoolItem["wipe"]>, hostName: (uuid: string) => string): string {
  return wipe.state === "running" ? `being wiped by ${hostName(wipe.host)}` : "not wiped completely";
}

/** "does not answer" for `silent`. */
export function healthWord(health: string): string {
  return HEALTH_WORDS.get(health) ?? health;
}

/** A size in MiB that may be unknown. */
export function sizeText(mib: number | undefined): string {
  return mib === undefined ? "-" : amount(mib);
}

export function encryptionText({ encryption = "unknown" }: Pick<PoolItem, "encryption">): string {
  return encryption === "none" ? "none on the hosts" : encryption === "zfs" ? "ZFS" : encryption;
}
