// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The weekly summary: the report in short, with the open problems, the pools that will fill and what expires.
 *
 * server/weekly_summary.ts asks this host's own API, model/summary.ts chooses what to say, and
 * model/summary_mail.ts prints it. The notifications send it.
 */
import type { ServerFeature } from "../../daemon/feature.ts";

export const reportFeature: ServerFeature<void> = {
  open(host) {
    host.apiPorts.weeklySummary = async (signal) =>
      await (await import("./server/weekly_summary.ts")).weeklySummary(host, signal);
  },
  addRoutes() {},
};
