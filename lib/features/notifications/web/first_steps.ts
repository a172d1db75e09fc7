// SPDX-License-Identifier: GPL-2.0-or-later
import { listed } from "../../../std/listed.ts";
import { ask } from "../../../page/live/api.ts";
import { ownProblems } from "../../../page/live/problems.ts";
import type { FirstStep } from "../../../page/parts/feature.ts";
import { setUpMail } from "./first_mail.ts";

export const STEPS: readonly FirstStep[] = [{
  id: "alerts",
  title: "Get alerts",
  async check(signal) {
    const targets = (await ask("GET /notify/targets", { signal })).items.filter(({ heartbeat }) =>
      !heartbeat
    );
    const failing = ownProblems().filter(({ code }) => code === "notification_failing");
    const working = targets.filter(({ name }) =>
      !failing.some(({ subject }) => subject.name === `notify/${name}`)
    );
    if (working.length > 0) {
      const receivers = working.flatMap(({ name, to }) => to.length > 0 ? to : name);
      return { isDone: true, text: `Problems are sent to ${listed([...new Set(receivers)])}.` };
    }
    const path = "/ui/settings/notifications";
    if (targets.length > 0) {
      return {
        isDone: false,
        text: "Notifications do not reach their receiver.",
        link: ["Notifications", path],
      };
    }
    return {
      isDone: false,
      text: "Hear of a failed backup or a full disk before you need the data.",
      offers: [{ label: "Set up mail", may: "admin", run: setUpMail }],
      link: ["Use a chat service", path],
    };
  },
}];
