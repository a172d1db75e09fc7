// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";

export const SUPPORT_BUNDLE_WEB: WebFeature = {
  load: async () => (await import("./screen.tsx")).TABS,
};
