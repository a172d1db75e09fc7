// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { bySeverity } from "../../../model/problem_codes.ts";
import {
  byWording,
  type Group,
  groupProblems,
  subjectNames,
  subjectsText,
} from "../../../model/problem_groups.ts";
import type { ClusterProblem, ProblemCause } from "../../../wire/problem_list.ts";
import { listed } from "../../../std/listed.ts";
import { oneLine } from "../../../std/one_line.ts";
import type { Notice } from "./outbox.ts";

/** What one mail names at most: blocks, and in each block subjects and reasons. */
const BLOCKS_MAX = 200;
const NAMES_MAX = 50;
const REASONS_MAX = 10;

/** The content of one mail or webhook request. */
export interface Batch {
  readonly notices: readonly Notice[];
  readonly dropped: number;
}

/** What a notice says to a reader. Its causes and its reason are only those that the news is about. */
interface News extends ClusterProblem {
  readonly kind: "problem" | "event" | "reminder" | "partly resolved" | "resolved";
  readonly time: number;
  /** The problem's other causes, which stay open. */
  readonly others: readonly ProblemCause[];
}

/** The notices by severity, with good news last. */
export function worstFirst({ notices }: Batch): Notice[] {
  return notices.toSorted((a, b) =>
    Number(isGoodNews(a)) - Number(isGoodNews(b)) || bySeverity(a.problem, b.problem)
  );
}

export function isGoodNews({ type, started }: Notice): boolean {
  return type === "resolved" || started?.length === 0;
}

/** One line that names the worst event. */
export function summaryOf(batch: Batch): string {
  return `[virtx] ${listed(blocksOf(worstFirst(batch)).map(titleOf), 1)}`;
}

/** A block for each event, however many subjects it has. */
export function mailText({ notices, dropped }: Batch, sender: string): string {
  const all = blocksOf(notices);
  const kept = new Set(all.toSorted((a, b) => bySeverity(a[0], b[0])).slice(0, BLOCKS_MAX));
  const blocks = all.filter((block) => kept.has(block))
    .map((block) => [titleOf(block), ...linesOf(block).map(oneLine)].join("\n  "));
  if (all.length > kept.size) {
    blocks.push(`Less severe notifications that are not shown: ${all.length - kept.size}`);
  }
  if (dropped > 0) blocks.push(`Notifications dropped because the queue was full: ${dropped}`);
  if (notices.some(({ reminder }) => reminder)) blocks.push("To pause a reminder, run virtx problem mute.");
  return [...blocks, `Sent by virtxd on ${oneLine(sender)}. See virtx problem list.\n`].join("\n\n");
}

/** A repeated request has the same ID, as has a repeated notification in it. */
export function webhookPayload(batch: Batch, sender: string): { readonly id: string; readonly body: string } {
  const notifications = batch.notices.map((notice) => {
    const { type, n, time, problem, reminder } = notice;
    const ended = type === "resolved" ? problem.causes ?? [] : notice.ended ?? [];
    return {
      id: hash([problem.id, problem.since, n]),
      type,
      time,
      problem,
      started: startedIn(notice),
      ended,
      reminder,
    };
  });
  // Each subject counts, as in the list of notifications.
  const titles = worstFirst(batch).flatMap((notice) => newsOf(notice).slice(0, 1)).map((news) =>
    titleOf([news])
  );
  const summary = `[virtx] ${listed(titles, 1)}`;
  return {
    id: hash(notifications.map(({ id }) => id)),
    body: JSON.stringify({ summary, sender, dropped: batch.dropped, notifications }),
  };
}

function startedIn({ type, problem: { causes = [] }, started, reminder }: Notice): readonly ProblemCause[] {
  if (type !== "problem" || reminder) return [];
  const ids = started && new Set(started);
  return ids ? causes.filter(({ id }) => ids.has(id)) : causes;
}

function newsOf(notice: Notice): News[] {
  const { type, time, problem, started, ended = [], reminder } = notice;
  const about = (kind: News["kind"], causes: readonly ProblemCause[]): News => {
    const ids = new Set(causes.map(({ id }) => id));
    const others = (problem.causes ?? []).filter(({ id }) => !ids.has(id));
    const since = causes.reduce((least, { since }) => Math.min(least, since), Infinity);
    return { ...problem, kind, time, causes, others, since, reason: causes[0]?.reason ?? "" };
  };
  const whole: News = { ...problem, kind: reminder ? "reminder" : type, time, others: [] };
  return [
    ...started === undefined ? [whole] : started.length > 0 ? [about("problem", startedIn(notice))] : [],
    ...ended.length > 0 ? [about("partly resolved", ended)] : [],
  ];
}

function blocksOf(notices: readonly Notice[]): Group<News>[] {
  const all: News[] = [];
  const latest = new Map<string, number>();
  // A problem that has ended and begun again must not join the block of its first start.
  const rounds = new Map<News, number>();
  for (const news of notices.flatMap(newsOf)) {
    const at = latest.get(news.id) ?? -1;
    const before = all[at];
    const round = before ? rounds.get(before) ?? 0 : 0;
    if (before?.kind === news.kind && before.severity === news.severity) {
      // Causes that come one after the other are one event.
      const causes = [...before.causes ?? [], ...news.causes ?? []];
      const ids = new Set(causes.map(({ id }) => id));
      const merged = {
        ...news,
        since: before.since,
        causes,
        others: news.others.filter(({ id }) => !ids.has(id)),
      };
      rounds.set(all[at] = merged, round);
    } else {
      latest.set(news.id, all.push(news) - 1);
      rounds.set(news, before ? round + 1 : 0);
    }
  }
  return groupProblems(all, (news) => `${news.kind} ${rounds.get(news)}`);
}

function titleOf(block: Group<News>): string {
  const [{ kind, severity, code }] = block;
  const label = kind === "problem" || kind === "event"
    ? severity
    : kind === "reminder"
    ? `${kind} ${severity}`
    : kind;
  return oneLine(`${label.toUpperCase()} ${code}: ${subjectsText(block)}`).trim();
}

function linesOf(block: Group<News>): string[] {
  const [{ kind, remedy, subject }] = block;
  const isOver = kind === "resolved" || kind === "partly resolved";
  const hosts = new Set(block.flatMap(({ hosts }) => hosts.map(({ name }) => name)));
  const since = block.reduce((least, { since }) => Math.min(least, since), Infinity);
  const until = block.reduce((latest, { time }) => Math.max(latest, time), 0);
  const open = block.flatMap((news) => news.others.map(({ reason }) => ({ subject: news.subject, reason })));
  const changed = block.flatMap((news) =>
    (news.causes?.length ? news.causes : [news]).map(({ reason }) => ({ subject: news.subject, reason }))
  );
  const forAll = block.length > 1 && block.some((news) => news.remedy !== remedy)
    ? ` (for ${subject.name})`
    : "";
  return [
    ...block.length > 1 ? [`Names:  ${subjectNames(block, NAMES_MAX)}`] : [],
    ...reasonLines(isOver ? "Was:   " : "Reason:", changed, block.length > 1),
    ...reasonLines("Still: ", open, block.length > 1),
    `Hosts:  ${listed([...hosts], 10)}`,
    `${kind === "event" ? "Time: " : "Since:"}  ${new Date(since).toUTCString()}`,
    isOver ? `Until:  ${new Date(until).toUTCString()}` : `Remedy: ${remedy}${forAll}`,
  ];
}

function reasonLines(
  label: string,
  reasons: readonly Pick<News, "subject" | "reason">[],
  hasManySubjects: boolean,
): string[] {
  const texts = hasManySubjects
    ? byWording(reasons).map((same) => `${subjectNames(same, 1)}: ${same[0].reason}`)
    : [...new Set(reasons.map(({ reason }) => reason))];
  const max = hasManySubjects ? REASONS_MAX : NAMES_MAX;
  const shown = texts.length > max ? [...texts.slice(0, max), `and ${texts.length - max} more`] : texts;
  return shown.map((text, at) => `${at === 0 ? label : " ".repeat(label.length)} ${text}`);
}

function hash(parts: readonly unknown[]): string {
  return createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 32);
}
