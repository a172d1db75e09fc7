// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Host facts: what an administrator would otherwise log in to a host for.
 *
 * A host reads its hardware and versions (server/facts.ts) and its logs (server/logs.ts) when it is asked.
 * Nothing is gossiped or stored, and nothing touches the shared storage.
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { once } from "../../std/once.ts";
import { addHostFactsOperations, type HostFactsService } from "./routes/facts.ts";

export const hostFactsFeature: ServerFeature<HostFactsService> = {
  open({ core, context }) {
    const reader = once(async () => (await import("./server/facts.ts")).hostFactsReader(core));
    const logs = () => import("./server/logs.ts");
    return {
      facts: async () => await (await reader())(),
      daemonLog: async (query) => await (await logs()).readDaemonLog(context.recentLog, query),
      qemuLog: async (vm, lines) => await (await logs()).readVmLog(core.monitor, vm, lines),
    };
  },

  addRoutes: addHostFactsOperations,
};
