// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureTabs } from "../../../page/parts/feature.ts";
import { ADD_NOTIFICATION, Notifications } from "./notifications.tsx";
import { rowButton } from "../../../page/remedies/kinds.ts";
import { STEPS } from "./first_steps.ts";

export const TABS: FeatureTabs = {
  firstSteps: STEPS,
  remedies: {
    "notify test": rowButton("Send a test", "settings/notifications", "Test"),
    "notify update": rowButton("Edit target", "settings/notifications", "Edit"),
  },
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
