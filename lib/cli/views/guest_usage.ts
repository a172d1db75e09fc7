// SPDX-License-Identifier: GPL-2.0-or-later
import type { GuestFileSystem } from "../../model/api.gen.ts";
import { percentUsed } from "../../model/guest.ts";
import type { GuestFigure, GuestUsage } from "../../model/guest_usage.ts";
import { amount } from "../output/human.ts";

export function iopsText(iops: number): string {
  return `${iops < 10 ? Math.round(iops * 10) / 10 : Math.round(iops)}`;
}

export function latencyText(ms: number): string {
  return `${ms < 100 ? Number(ms.toPrecision(2)) : Math.round(ms)} ms`;
}

export const GUEST_FIGURE_VIEWS: Readonly<
  Record<GuestFigure, readonly [title: string, format: (value: number) => string]>
> = {
  guestmemory: ["Guest memory", amount],
  readiops: ["Read IOPS", iopsText],
  writeiops: ["Write IOPS", iopsText],
  readlatency: ["Read latency", latencyText],
  writelatency: ["Write latency", latencyText],
};

/** "120 IOPS, 0.4 ms", or undefined if it is unknown. */
export function requestsText(usage: GuestUsage | undefined, kind: "read" | "write"): string | undefined {
  const iops = usage?.[`${kind}iops`];
  const latency = usage?.[`${kind}latency`];
  if (iops === undefined) return undefined;
  return `${iopsText(iops)} IOPS${latency === undefined ? "" : `, ${latencyText(latency)}`}`;
}

/** "/var is 97 % full" */
export function fullnessText(fileSystem: GuestFileSystem): string {
  return `${fileSystem.mountpoint} is ${percentUsed(fileSystem)} % full`;
}
