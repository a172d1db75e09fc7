// SPDX-License-Identifier: GPL-2.0-or-later
import { type RollingReboot, RollingRebootSchema } from "../wire/rolling_reboot.ts";
import type { ClusterObjects, ObjectKind } from "./cluster_objects.ts";

export type RollingRebootRecords = ClusterObjects<RollingReboot | undefined>;

/** The name of a cluster's only object of this kind. So two rolling reboots cannot run at once. */
export const LAST_REBOOT = "00000000-0000-0000-0000-000000000000";

/** It orders reboots, so a secured host only follows it if a member has signed it. */
export const ROLLING_REBOOT: ObjectKind<RollingReboot | undefined> = {
  name: "rolling-reboot",
  called: "the rolling reboot",
  schema: RollingRebootSchema,
  absent: undefined,
  isPolled: true,
};
