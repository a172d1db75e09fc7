// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";

export const NOTIFICATIONS_WEB: WebFeature = {
  load: async () => (await import("./tabs.ts")).TABS,
};
