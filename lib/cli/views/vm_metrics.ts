// SPDX-License-Identifier: GPL-2.0-or-later
import type { VmMetrics } from "../../model/api.gen.ts";
import { NEARLY_FULL_PERCENT, percentUsed } from "../../model/guest.ts";
import type { DetailLine } from "../output/details.ts";
import { age, amount } from "../output/human.ts";
import { fullnessText, requestsText } from "./guest_usage.ts";

/** What `vm get` shows of a guest: of its file systems the fullest, and all that are nearly full. */
export function guestMetricLines(metrics: VmMetrics, now: number): readonly DetailLine[] {
  const { upsince, guestmemory, filesystems = [] } = metrics;
  const texts = {
    "Reads": requestsText(metrics, "read"),
    "Writes": requestsText(metrics, "write"),
    "Uptime": upsince && age(upsince, now),
    "In guest": guestmemory && `${amount(guestmemory)} of memory in use`,
  };
  return [
    ...Object.entries(texts).flatMap(([label, text]): DetailLine[] => text ? [[label, text]] : []),
    ...filesystems.flatMap((one, at): DetailLine[] => {
      const isTight = percentUsed(one) >= NEARLY_FULL_PERCENT;
      const text = `${fullnessText(one)} (${amount(one.total - one.used)} free)`;
      return at === 0 || isTight ? [["File system", text, isTight ? "yellow" : undefined]] : [];
    }),
  ];
}
