// SPDX-License-Identifier: GPL-2.0-or-later
/** The settings of a new backup job. For its pool, see defaultBackupPool. */
export const JOB_DEFAULTS = {
  exclude: [],
  timezone: "UTC",
  bandwidth: 0,
  parallel: 1,
  maxhosts: 0,
  target: "",
  enabled: true,
} as const;
