// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";
import { ask } from "../../../page/live/api.ts";

export const REPLICATION_WEB: WebFeature = {
  sections: [{
    path: "servers",
    title: "All servers",
    icon: "host",
    needs: "all VMs",
    before: "storage",
    isUsed: async (signal) => (await ask("GET /remote-shares", { signal })).items.length > 0,
  }, {
    path: "replication",
    title: "Replication",
    icon: "copy",
    needs: "admin",
    before: "access",
    isUsed: async (signal) => (await ask("GET /objects/remotes", { signal })).items.length > 0,
  }],
  load: async () => (await import("./tabs.ts")).TABS,
};
