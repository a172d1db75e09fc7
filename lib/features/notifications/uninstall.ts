// SPDX-License-Identifier: GPL-2.0-or-later
import { type Dependency, namesOf } from "../../setup/uninstall/dependency.ts";
import { MUTES_CAPABILITY } from "./schema/mutes.ts";

export const NOTIFICATIONS_DEPENDENCIES: readonly Dependency[] = [
  {
    matters: "libvirt",
    kind: "warning",
    what: "Notification targets",
    effect: "They hear nothing more of this host's VMs.",
    find: (host) => host.ifSecured("GET /notify/targets", namesOf),
  },
  {
    matters: "0.6.0",
    kind: "warning",
    what: "Muted problems",
    capabilities: [MUTES_CAPABILITY],
    effect: "0.6.0 sends notifications about them.",
    find: async (host) =>
      (await host.get("GET /problems")).items.flatMap(({ muted, code, subject }) =>
        muted ? `${code} ${subject.name}` : []
      ),
  },
  {
    matters: "0.6.0",
    kind: "warning",
    what: "Notification targets with a heartbeat, reminders or a summary",
    effect: "0.6.0 sends none of these, so a heartbeat's service raises its alarm.",
    todo: "Delete the heartbeats.",
    find: (host) =>
      host.ifSecured(
        "GET /notify/targets",
        (targets) => namesOf(targets, ({ heartbeat, remind, summary }) => heartbeat || remind || summary),
      ),
  },
];
