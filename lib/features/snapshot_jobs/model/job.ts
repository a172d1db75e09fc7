// SPDX-License-Identifier: GPL-2.0-or-later
import { SAFE_CHAIN_MAX } from "../../../model/storage/chain_limit.ts";

/** The settings of a new snapshot job. */
export const JOB_DEFAULTS = {
  only: [],
  exclude: [],
  timezone: "UTC",
  keep: { last: 7 },
  enabled: true,
} as const;

/**
 * The most snapshots that a job keeps of a VM: what every libvirt can run on top of a linked clone and its
 * image. So no job alone keeps a VM from migrating or failing over to any host.
 */
export const KEEP_MAX = SAFE_CHAIN_MAX - 2;
