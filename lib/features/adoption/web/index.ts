// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";

export const ADOPTION_WEB: WebFeature = {
  load: async () => (await import("./directories.tsx")).TABS,
};
