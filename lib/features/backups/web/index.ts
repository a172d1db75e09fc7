// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";
import { BackupTile } from "./home_tile.tsx";

export const BACKUPS_WEB: WebFeature = {
  sections: [{ path: "backups", title: "Backups", icon: "archive", before: "access" }],
  HomeTile: BackupTile,
  load: async () => (await import("./tabs.ts")).TABS,
};
