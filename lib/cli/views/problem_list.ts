// SPDX-License-Identifier: GPL-2.0-or-later
import type { ClusterProblem } from "../../model/api.gen.ts";
import { displayName } from "../../model/access/principal.ts";
import type { DetailLine } from "../output/details.ts";
import { age, instant, nameList, span } from "../output/human.ts";
import type { View } from "../output/printer.ts";
import { sanitize } from "../output/sanitize.ts";
import {
  byWording,
  type Group,
  type Groupable,
  groupProblems,
  subjectNames,
  subjectsText,
} from "../../model/problem_groups.ts";
import { withCommands } from "../../model/remedies/suggestions.ts";
import { messageAt } from "../../model/message.ts";

const STYLES = { critical: "red", warning: "yellow", info: undefined } as const;
const LINES_MAX = 20;
/** What a row names at most. */
const NAMES_MAX = 8;
const REASONS_MAX = 5;

/** Problems as `problem list` prints them. */
export function problemView(now: number): View<ClusterProblem> {
  return {
    name: ({ id }) => id,
    columns: [
      { heading: "SEVERITY", text: ({ severity }) => severity, style: ({ severity }) => STYLES[severity] },
      { heading: "CODE", text: ({ code }) => code },
      { heading: "SUBJECT", text: subjectText, minWidth: 12 },
      { heading: "HOSTS", text: ({ hosts }) => nameList(hosts), minWidth: 8, spare: 1 },
      { heading: "AGE", text: ({ since }) => age(since, now) },
      {
        heading: "DETAILS",
        text: detailsText,
        minWidth: 25,
        wraps: true,
      },
    ],
    record: problemRecord,
  };
}

/** The same with one row for the problems that have one cause. */
export function groupView(now: number): View<Group<ClusterProblem>> {
  return {
    name: ([{ id }]) => id,
    columns: [
      {
        heading: "SEVERITY",
        text: ([{ severity, muted }]) => muted ? `${severity}, muted` : severity,
        style: ([{ severity, muted }]) => muted ? undefined : STYLES[severity],
      },
      { heading: "CODE", text: ([{ code }]) => code },
      { heading: "SUBJECT", text: subjectsText, minWidth: 12 },
      { heading: "HOSTS", text: hostsText, minWidth: 8, spare: 1 },
      { heading: "AGE", text: ([{ since }]) => age(since, now) },
      { heading: "DETAILS", text: (group) => groupDetails(group, now), minWidth: 25, wraps: true },
    ],
    record: ([problem]) => problemRecord(problem),
  };
}

export function problemRecord(problem: ClusterProblem): Record<string, unknown> {
  const { since, hosts, causes, muted } = problem;
  const names = new Map(hosts.map(({ uuid, name }) => [uuid, name]));
  return {
    ...problem,
    since: instant(since),
    hosts: [...names.values()],
    ...causes && {
      causes: causes.map((cause) => ({
        ...cause,
        since: instant(cause.since),
        hosts: cause.hosts.map((uuid) => names.get(uuid) ?? uuid),
      })),
    },
    ...muted && { muted: { ...muted, until: instant(muted.until) } },
  };
}

/** "web1 and 24 more: the pool is full. web7: it did not boot" */
export function reasonsText(group: Group<Groupable>): string {
  if (group.length === 1) return group[0].reason;
  const all = byWording(group).map((same) => `${subjectNames(same, 1)}: ${same[0].reason}`);
  const more = all.length > REASONS_MAX ? [`${all.length - REASONS_MAX} more reasons`] : [];
  return [...all.slice(0, REASONS_MAX), ...more].join(". ");
}

/** Problems as `cluster status` prints them. One cause is one line. */
export function problemLines(problems: readonly ClusterProblem[]): DetailLine[] {
  const groups = groupProblems(problems);
  const lines = groups.slice(0, LINES_MAX).map((group): DetailLine => {
    const [{ code, severity, subject, muted }] = group;
    const where = subject.kind === "host" ? "" : ` on ${hostsText(group)}`;
    const text = sanitize(
      `${code}, ${subjectsText(group)}${where}: ${reasonsText(group)}${muted ? " (muted)" : ""}`,
    );
    return [severity === "info" ? "Advice" : "Problem", text, STYLES[severity]];
  });
  const more = groups.length > LINES_MAX ? `, which has ${groups.length - LINES_MAX} more` : "";
  return lines.length > 0 ? [...lines, ["Remedies", `see virtx problem list${more}`]] : [];
}

function hostsText(group: Group<ClusterProblem>): string {
  return nameList([
    ...new Map(group.flatMap(({ hosts }) => hosts.map((host) => [host.uuid, host]))).values(),
  ]);
}

function groupDetails(group: Group<ClusterProblem>, now: number): string {
  const [first] = group;
  const { muted } = first;
  const mute = muted &&
    ` Muted for ${span(Math.max(0, muted.until - now))}${muted.by && ` by ${displayName(muted.by)}`}${
      muted.note && `: ${muted.note}`
    }.`;
  if (group.length === 1) return detailsText(first) + (mute ?? "");
  const remedy = withCommands(messageAt(first, "remedy"), first.remedies ?? []);
  return `${subjectNames(group, NAMES_MAX)}; -o wide lists each. ${reasonsText(group)}. ${remedy}.${
    mute ?? ""
  }`;
}

function detailsText(problem: ClusterProblem): string {
  const sentences = [messageAt(problem, "reason"), messageAt(problem, "remedy")];
  return sentences.map((sentence) => `${withCommands(sentence, problem.remedies ?? [])}.`).join(" ");
}

function subjectText({ subject: { kind, name } }: ClusterProblem): string {
  return `${kind} ${name}`.trim();
}
