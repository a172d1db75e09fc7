// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";

export const NETWORKS_WEB: WebFeature = {
  sections: [{ path: "networks", title: "Networks", icon: "network", needs: "all hosts", before: "access" }],
  load: async () => (await import("./tabs.ts")).TABS,
};
