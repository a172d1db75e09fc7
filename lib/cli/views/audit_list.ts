// SPDX-License-Identifier: GPL-2.0-or-later
import type { AuditItem } from "../../client/audit.ts";
import type { Directory } from "../../client/directory.ts";
import { operationWord } from "../../client/words.ts";
import { type AuditResult, auditResult, auditTarget } from "../../model/access/audit.ts";
import type { Style } from "../output/colours.ts";
import { instant } from "../output/human.ts";
import type { View } from "../output/printer.ts";
import { auditChanges } from "./audit_values.ts";

/** Entries of the audit trail as `audit` prints them. */
export function auditListView(directory: Directory): View<AuditItem> {
  const names = new Map([...directory.vms, ...directory.hosts].map(({ uuid, name }) => [uuid, name]));
  const who = (item: AuditItem) => names.get(item.who) ?? item.who;
  const target = (item: AuditItem) => auditTarget(item, (uuid) => names.get(uuid));
  return {
    name: ({ request }) => request,
    columns: [
      { heading: "TIME", text: ({ time }) => instant(time), minWidth: 20 },
      { heading: "HOST", text: ({ hostName }) => hostName, minWidth: 6, spare: 3 },
      { heading: "WHO", text: (item) => who(item) || "?", minWidth: 6 },
      {
        heading: "FROM",
        text: ({ from, request }) => from || (request ? "socket" : "-"),
        minWidth: 6,
        spare: 2,
      },
      { heading: "OPERATION", text: actionWord, minWidth: 9 },
      { heading: "ON", text: (item) => target(item) || "-", minWidth: 6, spare: 1 },
      { heading: "RESULT", text: auditResult, style: (item) => STYLES[auditResult(item)], minWidth: 7 },
      { heading: "WHY", text: ({ note }) => note || "-", minWidth: 12, wraps: true },
    ],
    record: (item) => ({
      time: instant(item.time),
      host: item.hostName,
      hostuuid: item.host,
      request: item.request,
      who: item.who === "" ? null : who(item),
      from: item.from === "" ? null : item.from,
      operation: item.operation === "" ? null : item.operation,
      target: item.target === "" ? null : item.target,
      targetname: names.get(item.target) ?? null,
      object: item.name ?? null,
      vmuuid: item.vm ?? null,
      action: item.operation === "" ? null : actionWord(item),
      tracked: item.tracked === "" ? null : item.tracked,
      result: auditResult(item),
      status: item.status ?? null,
      note: item.note === "" ? null : item.note,
      warning: item.warning ?? null,
      parameters: item.parameters ?? null,
      before: item.before ?? null,
      after: item.after ?? null,
      changes: auditChanges(item),
      origin: item.origin ?? null,
      copy: item.isCopy,
    }),
  };
}

export function actionWord({ action, operation }: AuditItem): string {
  return action ?? (operationWord(operation) || "-");
}

const STYLES: Readonly<Partial<Record<AuditResult, Style>>> = {
  done: "green",
  refused: "yellow",
  failed: "red",
};
