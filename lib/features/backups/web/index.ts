// SPDX-License-Identifier: GPL-2.0-or-later
import { ask } from "../../../page/live/api.ts";
import type { WebFeature } from "../../../page/parts/feature.ts";
import { BackupTile } from "./home_tile.tsx";

export const BACKUPS_WEB: WebFeature = {
  sections: [{ path: "backups", title: "Backups", icon: "archive", before: "access" }],
  HomeTile: BackupTile,
  firstSteps: [{
    title: "Schedule backups",
    text: "A job backs up all VMs that it selects, also those that you add later.",
    link: ["Backup jobs", "/ui/backups/jobs"],
    isDone: async (signal) => (await ask("GET /objects/backup-jobs", { signal })).items.length > 0,
  }],
  load: async () => (await import("./tabs.ts")).TABS,
};
