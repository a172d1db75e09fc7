// SPDX-License-Identifier: GPL-2.0-or-later
import { type NotifyTarget, NotifyTargetSchema } from "../schema/targets.ts";
import { BY_NAME, type ObjectKind } from "../../../registry/cluster_objects.ts";

/** Where notifications go. */
export const NOTIFY_TARGETS: ObjectKind<NotifyTarget | undefined> = {
  name: "notify",
  called: "the notification targets",
  schema: NotifyTargetSchema,
  absent: undefined,
  naming: BY_NAME,
};
