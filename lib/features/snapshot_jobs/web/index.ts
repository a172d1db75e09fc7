// SPDX-License-Identifier: GPL-2.0-or-later
import type { WebFeature } from "../../../page/parts/feature.ts";

export const SNAPSHOT_JOBS_WEB: WebFeature = {
  load: async () => (await import("./snapshot_jobs.tsx")).TABS,
};
