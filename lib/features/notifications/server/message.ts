// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { bySeverity } from "../../../model/problem_codes.ts";
import { listed } from "../../../std/listed.ts";
import type { Notice } from "./outbox.ts";

/** The content of one mail or webhook request. */
export interface Batch {
  readonly notices: readonly Notice[];
  readonly dropped: number;
}

/** The notices by severity, with resolved ones last. */
export function worstFirst({ notices }: Batch): Notice[] {
  const isResolved = ({ type }: Notice) => Number(type === "resolved");
  return notices.toSorted((a, b) => isResolved(a) - isResolved(b) || bySeverity(a.problem, b.problem));
}

/** One line that names the worst notice. */
export function summaryOf(batch: Batch): string {
  return `[virtx] ${listed(worstFirst(batch).map(titleOf), 1)}`;
}

export function mailText({ notices, dropped }: Batch, sender: string): string {
  const blocks = notices.map((notice) => {
    const { type, time, problem: { reason, remedy, since, hosts } } = notice;
    const lines = [
      `${type === "resolved" ? "Was:   " : "Reason:"} ${reason}`,
      `Hosts:  ${listed(hosts.map(({ name }) => name), 10)}`,
      `${type === "event" ? "Time: " : "Since:"}  ${new Date(since).toUTCString()}`,
      type === "resolved" ? `Until:  ${new Date(time).toUTCString()}` : `Remedy: ${remedy}`,
    ];
    return [titleOf(notice), ...lines.map(oneLine)].join("\n  ");
  });
  if (dropped > 0) blocks.push(`Notifications dropped because the queue was full: ${dropped}`);
  return [...blocks, `Sent by virtxd on ${oneLine(sender)}. See virtx problem list.\n`].join("\n\n");
}

/** A repeated request has the same ID, as has a repeated notification in it. */
export function webhookPayload(batch: Batch, sender: string): { readonly id: string; readonly body: string } {
  const notifications = batch.notices.map(({ type, n, time, problem }) => (
    { id: hash([problem.id, problem.since, n]), type, time, problem }
  ));
  return {
    id: hash(notifications.map(({ id }) => id)),
    body: JSON.stringify({ summary: summaryOf(batch), sender, dropped: batch.dropped, notifications }),
  };
}

function titleOf({ type, problem: { severity, code, subject: { kind, name } } }: Notice): string {
  return oneLine(`${(type === "resolved" ? type : severity).toUpperCase()} ${code}: ${kind} ${name}`).trim();
}

/** Keeps a name or a reason from forging or reordering lines. */
function oneLine(text: string): string {
  return text.toWellFormed().replace(/[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]+/gu, " ");
}

function hash(parts: readonly unknown[]): string {
  return createHash("sha256").update(JSON.stringify(parts)).digest("hex").slice(0, 32);
}
