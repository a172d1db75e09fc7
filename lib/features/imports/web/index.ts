// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";

export const IMPORTS_WEB: WebFeature = {
  load: async () => (await import("./screen.tsx")).TABS,
};
