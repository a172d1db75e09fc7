// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";

export const HA_WEB: WebFeature = {
  sections: [{
    path: "ha",
    title: "High availability",
    icon: "shield",
    needs: "all hosts",
    isFoldedForTeams: true,
    isForClusters: true,
    before: "access",
  }],
  load: async () => (await import("./tabs.ts")).TABS,
};
