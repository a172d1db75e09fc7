// SPDX-License-Identifier: GPL-2.0-or-later
import { parseDuration } from "../../cli/output/units.ts";
import type { ClusterProblem } from "../../model/api.gen.ts";
import { type Group, subjectNames } from "../../model/problem_groups.ts";
import { call } from "../live/calls.ts";
import { parsed } from "../objects/values.ts";
import { flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { DurationField } from "../widgets/units.tsx";

export function mute(group: Group<ClusterProblem>): void {
  const problems = group.map(({ id }) => id);
  showForm({
    title: `Mute ${titleOf(group)}`,
    action: "Mute",
    initial: { duration: "1d", note: "" },
    fields: () => [
      { key: "duration", label: "For", isRequired: true, widget: DurationField, hint: "At most 366 days" },
      { key: "note", label: "Note", placeholder: "Optional" },
    ],
    plan(values) {
      const duration = Math.ceil(
        (parsed(values, "duration", (text) => parseDuration(text, "")) ?? 0) / 1_000,
      );
      return {
        call: call("POST /problems/mute", { body: { problems, duration, note: values.note } }),
        words: ["problem", "mute", ...problems, ...flags({ for: values.duration, note: values.note })],
        effects: [
          "It stays listed, but nobody is reminded of it.",
          "The mute ends early if it gets more severe, or gets a new cause.",
        ],
        done: "The problem is muted.",
      };
    },
  });
}

export function unmute(group: Group<ClusterProblem>): void {
  const problems = group.map(({ id }) => id);
  showForm({
    title: `Unmute ${titleOf(group)}?`,
    action: "Unmute",
    plan: () => ({
      call: call("POST /problems/unmute", { body: { problems } }),
      words: ["problem", "unmute", ...problems],
      effects: ["Its notifications and reminders are sent again."],
      done: "The problem is no longer muted.",
    }),
  });
}

function titleOf(group: Group<ClusterProblem>): string {
  const [{ title, code }] = group;
  const names = subjectNames(group, 2);
  return `“${title ?? code}”${names && ` for ${names}`}`;
}
