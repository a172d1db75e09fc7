// SPDX-License-Identifier: GPL-2.0-or-later
import type { AuditCopy, AuditEntry, AuditList } from "../model/api.gen.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import { type Filled, filled } from "./read.ts";

const UNRECORDED = { who: "", from: "", operation: "", target: "", tracked: "", note: "" };

/** An entry of the audit log, with the UUID and name of its host. */
export type AuditItem = Filled<AuditEntry, typeof UNRECORDED> & {
  readonly host: string;
  readonly hostName: string;
  /** Whether it was read from the shared storage instead of its host. */
  readonly isCopy: boolean;
};

/** The logs to search. */
export interface AuditSources {
  readonly hosts: readonly { readonly uuid: string; readonly name: string }[];
  readonly copies: readonly AuditCopy[];
  readonly concurrency: number;
}

type Source = { readonly host: string } | { readonly copy: string };

export interface AuditFindings {
  /** The newest first. */
  readonly items: readonly AuditItem[];
  readonly flaws: readonly { readonly name: string; readonly isCopy: boolean; readonly flaw: string }[];
  readonly failures: readonly { readonly name: string; readonly isCopy: boolean; readonly error: unknown }[];
}

/** Searches the logs of the hosts, and then the copies of all logs that no host has answered with. */
export async function searchAudit(
  { hosts, copies, concurrency }: AuditSources,
  read: (source: Source) => Promise<AuditList>,
): Promise<AuditFindings> {
  const items: AuditItem[] = [];
  const flaws: AuditFindings["flaws"][number][] = [];
  const failures: AuditFindings["failures"][number][] = [];
  const answered = new Set<string>();
  const search = async (name: string, source: Source): Promise<void> => {
    const isCopy = "copy" in source;
    try {
      const { host, flaw, items: entries } = await read(source);
      items.push(...entries.map((entry) => ({ ...filled(entry, UNRECORDED), host, hostName: name, isCopy })));
      if (flaw) flaws.push({ name, isCopy, flaw });
      answered.add(host);
    } catch (error) {
      failures.push({ name, isCopy, error });
    }
  };
  await forEachConcurrently(concurrency, hosts, ({ uuid, name }) => search(name, { host: uuid }));
  const unread = copies.filter(({ host, latest }) => !latest || !answered.has(host));
  await forEachConcurrently(concurrency, unread, ({ id, name }) => search(name, { copy: id }));
  return { items: newestFirst(items), flaws, failures };
}

/** Identifies an entry, also among several logs of one host. */
export function auditId({ host, n, time }: AuditItem): string {
  return `${host} ${n} ${time}`;
}

/** Sorts entries, and keeps only the first of those that were found more than once. */
export function newestFirst(items: readonly AuditItem[]): readonly AuditItem[] {
  const distinct = new Map(items.toReversed().map((item) => [auditId(item), item]));
  return [...distinct.values()].sort((a, b) => b.time - a.time || b.n - a.n);
}

/**
 * Keeps one entry of each change, with the user's own address: the last one of the host that carried it out.
 * @param items the newest first
 */
export function byOperation(items: readonly AuditItem[]): readonly AuditItem[] {
  const keyOf = ({ request, who, operation, target }: AuditItem): string =>
    JSON.stringify([request, who, operation, target]);
  const received = new Set(items.filter(({ origin }) => origin !== undefined).map(keyOf));
  const kept = items.filter((item) =>
    item.origin !== undefined || !item.note.includes("forwarded to ") || !received.has(keyOf(item))
  );
  // Clients choose the IDs of requests, so only that of an operation proves two entries to be one change.
  const groups = Map.groupBy(
    kept,
    (item) => item.tracked ? `${item.host} ${item.tracked} ${keyOf(item)}` : item,
  );
  return [...groups.values()].flatMap(([last]) => last ? { ...last, from: last.origin ?? last.from } : []);
}
