// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Notifications: tells administrators by mail or webhook when a problem begins and ends.
 *
 * A target is a cluster object, and its password a cluster secret (server/targets.ts). Up to three hosts
 * follow the core's problem list. server/notifier.ts decides which of them sends, and outbox.ts what each
 * target has not been told yet. message.ts and formats.ts word it; mail.ts and webhook.ts deliver it.
 */
import type { ServerFeature } from "../../daemon/feature.ts";
import { addNotifyOperations } from "./routes/targets.ts";
import { NOTIFY_TARGETS } from "./server/objects.ts";
import { type NotifyUseCases, openNotifications } from "./server/service.ts";

export const notificationsFeature: ServerFeature<NotifyUseCases> = {
  capabilities: ["notifications"],
  objectKinds: [{ id: "NotifyTargetObject", kind: NOTIFY_TARGETS }],
  open: openNotifications,
  addRoutes: ({ endpoints, signer }, service) => addNotifyOperations(endpoints, service, signer),
};
