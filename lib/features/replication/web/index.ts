// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";

export const REPLICATION_WEB: WebFeature = {
  sections: [{ path: "replication", title: "Replication", icon: "copy", needs: "admin", before: "access" }],
  load: async () => (await import("./tabs.ts")).TABS,
};
