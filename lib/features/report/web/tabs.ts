// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { lazy } from "../../../page/parts/lazy.tsx";

export const TABS: FeatureTabs = {
  tabs: [{
    path: "backups/report",
    title: "Report",
    Screen: lazy(async () => (await import("./screen.tsx")).ReportScreen),
    command: "report",
    keywords: "audit auditor insurance ransomware immutable print",
    needs: "admin",
  }],
};
