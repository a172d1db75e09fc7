// SPDX-License-Identifier: GPL-2.0-or-later
import type { Login } from "../model/access/principal.ts";
import { LoginSchema } from "../wire/principal.ts";
import { type RollingReboot, RollingRebootSchema } from "../wire/rolling_reboot.ts";
import type { ClusterObjects, ObjectKind } from "./cluster_objects.ts";

/** With the login of the administrator who began it, which the API does not show. */
export type StoredReboot = RollingReboot & { readonly login?: Login | undefined };

export type RollingRebootRecords = ClusterObjects<StoredReboot | undefined>;

/** The name of a cluster's only object of this kind. So two rolling reboots cannot run at once. */
export const LAST_REBOOT = "00000000-0000-0000-0000-000000000000";

/** It orders reboots, so a secured host only follows it if a member has signed it. */
export const ROLLING_REBOOT: ObjectKind<StoredReboot | undefined> = {
  name: "rolling-reboot",
  called: "the rolling reboot",
  schema: RollingRebootSchema.extend({ login: LoginSchema.optional() }),
  absent: undefined,
  isPolled: true,
};
