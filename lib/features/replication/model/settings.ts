// SPDX-License-Identifier: GPL-2.0-or-later
/** How a VM is replicated. */
export interface Settings {
  /** Seconds between two cycles. */
  readonly every: number;
  /** How many earlier points in time the replica keeps. */
  readonly keep: number;
  /** MiB/s, or 0 for no limit. */
  readonly bandwidth: number;
  /** The pools at the remote, by the pools of the VM's disks. Both are paths. */
  readonly pools: Readonly<Record<string, string>>;
  /** The networks at the remote, by the VM's networks or MAC addresses: NAME, bridge:NAME or network:NAME. */
  readonly networks: Readonly<Record<string, string>>;
  /** Seconds between two verifications, or 0 for none. Absent for the default. */
  readonly verify?: number | undefined;
  /** Whether the VM starts while the remote does not answer. Absent for no. */
  readonly startalone?: boolean | undefined;
}

/** What a promotion without the source's word risks if the VM has `startalone`. */
export const START_ALONE_RISK =
  "its source starts it without asking while this cluster is out of reach, so it could run twice; " +
  "keep the source off until the link is back";

export const VERIFY_DEFAULT_S = 30 * 86_400;
export const VERIFY_MAX_S = 366 * 86_400;

export const DEFAULT_SETTINGS: Settings = { every: 300, keep: 2, bandwidth: 0, pools: {}, networks: {} };

/** Settings in which omitted fields keep their values. */
export type SettingsChange = { readonly [Key in keyof Settings]?: Settings[Key] | undefined };

export function withChange(old: Settings, given: SettingsChange): Settings {
  const verify = given.verify ?? old.verify ?? VERIFY_DEFAULT_S;
  return {
    every: given.every ?? old.every,
    keep: given.keep ?? old.keep,
    bandwidth: given.bandwidth ?? old.bandwidth,
    pools: given.pools ?? old.pools,
    networks: given.networks ?? old.networks,
    ...verify !== VERIFY_DEFAULT_S && { verify },
    ...(given.startalone ?? old.startalone) && { startalone: true },
  };
}

export const MAP_ENTRIES_MAX = 32;
export const EVERY_MIN_S = 10;
export const EVERY_MAX_S = 7 * 86_400;
/** Each point is a layer, and libvirt limits the layers of a drill's disk. */
export const KEEP_MAX = 12;

/** How long the confirmation that a remote is down allows starts. */
export const CONFIRMATION_MS = 3_600_000;

const LATE_MIN_MS = 300_000;

/** From what age on a replica is a problem. A single slow or failed cycle is none. */
export function lateAfterMs({ every }: Pick<Settings, "every">): number {
  return Math.max(LATE_MIN_MS, 3_000 * every);
}

/** The value of a map for a key. The keys come from users, so inherited properties do not count. */
export function mapped<Value>(map: Readonly<Record<string, Value>>, key: string): Value | undefined {
  return Object.hasOwn(map, key) ? map[key] : undefined;
}
