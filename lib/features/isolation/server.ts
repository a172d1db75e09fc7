// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Isolation: cuts a VM off from all networks during an incident, and connects it again.
 *
 * Both are plain updates, and the core keeps the links down from then on (domain_xml/isolation.ts). This
 * feature has the routes, and reads back from libvirt whether an isolation holds (server/status.ts).
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { addIsolationOperations } from "./routes/isolation.ts";
import { IsolationStatuses } from "./server/status.ts";

const CHECK_MS = 15_000;

export const isolationFeature: ServerFeature<IsolationStatuses> = {
  open({ core, context, every }) {
    const statuses = new IsolationStatuses({ ...core, health: context.health });
    every(CHECK_MS, "check the isolated VMs", () => statuses.reportAll());
    return statuses;
  },

  addRoutes: addIsolationOperations,
};
