// SPDX-License-Identifier: GPL-2.0-or-later
import { SHARED_ROOT } from "../../../model/paths.ts";

/** The settings of a new backup job. */
export const JOB_DEFAULTS = {
  exclude: [],
  timezone: "UTC",
  pool: SHARED_ROOT,
  bandwidth: 0,
  parallel: 1,
  maxhosts: 0,
  target: "",
  enabled: true,
} as const;
