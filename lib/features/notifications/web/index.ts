// SPDX-License-Identifier: GPL-2.0-or-later
import { ask } from "../../../page/live/api.ts";
import type { WebFeature } from "../../../page/parts/feature.ts";

export const NOTIFICATIONS_WEB: WebFeature = {
  firstSteps: [{
    title: "Get alerts",
    text: "Have problems sent to you by mail or to a chat service.",
    link: ["Notifications", "/ui/settings/notifications"],
    isDone: async (signal) => (await ask("GET /objects/notify", { signal })).items.length > 0,
  }],
  load: async () => (await import("./tabs.ts")).TABS,
};
