// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { ADD_NOTIFICATION, Notifications } from "./notifications.tsx";

export const TABS: FeatureTabs = {
  tabs: [
    {
      path: "settings/notifications",
      before: "settings/presets",
      title: "Notifications",
      Screen: Notifications,
      command: "notify list",
      keywords: "notify alerts email SMTP webhooks",
      needs: "admin",
      forms: [[ADD_NOTIFICATION, "notify add"]],
    },
  ],
};
