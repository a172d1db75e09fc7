// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { type NotifyTarget, NotifyTargetSchema } from "../schema/targets.ts";
import type { ObjectKind } from "../../../registry/cluster_objects.ts";

/** Where notifications go. */
export const NOTIFY_TARGETS: ObjectKind<NotifyTarget | undefined> = {
  name: "notify",
  called: "the notification targets",
  schema: NotifyTargetSchema,
  absent: undefined,
  naming: { keyOf: (name) => createHash("md5").update(name).digest("hex"), nameOf: ({ name }) => name },
};
