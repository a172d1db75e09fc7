// SPDX-License-Identifier: GPL-2.0-or-later
import { type NotifyTarget, NotifyTargetSchema } from "../schema/targets.ts";
import { type StoredMutes, StoredMutesSchema } from "../schema/mutes.ts";
import { BY_NAME, type ObjectKind } from "../../../registry/cluster_objects.ts";

export const PROBLEM_MUTES: ObjectKind<StoredMutes | undefined> = {
  name: "mutes",
  called: "the muted problems",
  schema: StoredMutesSchema,
  absent: undefined,
  naming: BY_NAME,
};

/** Where notifications go. */
export const NOTIFY_TARGETS: ObjectKind<NotifyTarget | undefined> = {
  name: "notify",
  called: "the notification targets",
  schema: NotifyTargetSchema,
  absent: undefined,
  naming: BY_NAME,
};
