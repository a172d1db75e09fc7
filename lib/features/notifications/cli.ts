// SPDX-License-Identifier: GPL-2.0-or-later
import { MUTE_COMMANDS, NOTIFY_COMMANDS } from "./cli/commands.ts";
import type { CliFeature } from "../../cli/extension/feature.ts";

export const NOTIFICATIONS_CLI: CliFeature = {
  nouns: [{
    name: "notify",
    summary: "Notifications by mail and webhook",
    commands: NOTIFY_COMMANDS,
    before: "event",
  }],
  commands: MUTE_COMMANDS,
};
