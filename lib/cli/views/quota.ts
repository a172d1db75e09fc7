// SPDX-License-Identifier: GPL-2.0-or-later
import type { Quota, QuotaSpace } from "../../model/api.gen.ts";
import { amount } from "../output/human.ts";

/** One amount of a quota, for people. */
export interface QuotaLine {
  readonly title: string;
  readonly used: string;
  /** Undefined if it is unlimited. */
  readonly limit: string | undefined;
  /** 1 if all of the limit is used. */
  readonly share: number;
}

const AMOUNTS = [
  ["vms", "VMs", String],
  ["vcpus", "vCPUs", String],
  ["memory", "Memory", amount],
  ["disk", "Disk space", amount],
] as const;

/** The amounts that were measured. */
export function quotaLines({ limits, used }: Quota): readonly QuotaLine[] {
  return AMOUNTS.flatMap(([what, title, format]) => {
    const taken = used[what];
    const limit = limits[what];
    if (taken === undefined) return [];
    const share = limit === 0 ? 1 : taken / (limit ?? Infinity);
    return { title, used: format(taken), limit: limit === undefined ? undefined : format(limit), share };
  });
}

/** What takes the disk space. */
export function spaceText({ disks, snapshots, backups, images, ignoressnapshots }: QuotaSpace): string {
  const held = ignoressnapshots ? "not counted" : amount(snapshots);
  const copies = backups ? `, backups ${amount(backups)}` : "";
  return `disks ${amount(disks)}, snapshots ${held}${copies}, images and uploads ${amount(images)}`;
}
