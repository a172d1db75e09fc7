// SPDX-License-Identifier: GPL-2.0-or-later
/** Decides which problems are one event to a reader: one row of a list, or one block of a mail. */
import { listed } from "../std/listed.ts";

/** What grouping reads of a problem. */
export interface Groupable {
  readonly code: string;
  readonly severity: string;
  readonly subject: { readonly kind: string; readonly name: string; readonly uuid?: string | undefined };
  readonly reason: string;
  readonly causes?: readonly { readonly id: string }[] | undefined;
  readonly muted?: object | undefined;
}

export type Group<T> = readonly [T, ...T[]];

/** So many problems of one kind share a row even if each has a cause of its own. */
const CROWD = 4;
const PLURALS: Readonly<Record<string, string>> = { vm: "VMs", host: "hosts", pool: "pools" };

/**
 * Groups the problems that have the same code, severity and causes, in the order of their first members.
 * @param partOf keeps problems apart that differ in something else, such as their server
 */
export function groupProblems<T extends Groupable>(
  problems: readonly T[],
  partOf: (problem: T) => string = () => "",
): Group<T>[] {
  const keyed = problems.map((problem) => {
    const { code, severity, subject, muted, causes = [] } = problem;
    const kind = `${code} ${severity} ${subject.kind} ${!muted} ${partOf(problem)}`;
    return { problem, kind, key: `${kind} ${causes.map(({ id }) => id).sort()}` };
  });
  const byCause = groupsBy(keyed, ({ key }) => key);
  const alone = byCause.filter(({ length }) => length === 1).flat();
  const crowds = groupsBy(alone, ({ kind }) => kind).filter(({ length }) => length >= CROWD);
  for (const member of crowds.flat()) member.key = `any ${member.kind}`;
  const groups = crowds.length > 0 ? groupsBy(keyed, ({ key }) => key) : byCause;
  return groups.map((group) => group.map(({ problem }) => problem) as unknown as Group<T>);
}

/**
 * Splits a group by the wording of its reasons, whatever their numbers and subjects, with the most common
 * first. It only chooses the examples that a reader sees, so that a rare reason is not lost among the others.
 */
export function byWording<T extends Pick<Groupable, "subject" | "reason">>(group: readonly T[]): Group<T>[] {
  const wordingOf = ({ reason, subject: { name, uuid = "" } }: T): string =>
    withoutWord(withoutWord(reason, uuid), name.slice(name.lastIndexOf("/") + 1))
      .replace(/\d+(\.\d+)?( ?[KMGT]iB)?/g, "");
  return groupsBy(group, wordingOf).sort((a, b) => b.length - a.length);
}

/** "vm web1", or "26 VMs". */
export function subjectsText(group: Group<Groupable>): string {
  const { kind, name } = group[0].subject;
  return group.length === 1
    ? `${kind} ${name}`.trim()
    : `${group.length} ${PLURALS[kind] ?? (kind === "object" ? "objects" : "problems")}`;
}

/** "web1, web2 and 24 more". */
export function subjectNames(group: readonly Pick<Groupable, "subject">[], max: number): string {
  return listed(group.map(({ subject }) => subject.name), max);
}

/** A short name may also be a part of other words. */
function withoutWord(text: string, word: string): string {
  if (word === "") return text;
  const isLetter = (at: number): boolean => /\p{L}/u.test(text.charAt(at));
  return text.replaceAll(word, (_, at) => isLetter(at - 1) || isLetter(at + word.length) ? word : "");
}

function groupsBy<T>(items: readonly T[], keyOf: (item: T) => string): Group<T>[] {
  return [...Map.groupBy(items, keyOf).values()] as unknown as Group<T>[];
}
