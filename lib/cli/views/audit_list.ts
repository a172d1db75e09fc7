// SPDX-License-Identifier: GPL-2.0-or-later
import type { AuditItem } from "../../client/audit.ts";
import type { Directory } from "../../client/directory.ts";
import { operationWord } from "../../client/words.ts";
import { type AuditResult, auditResult } from "../../model/access/audit.ts";
import type { Style } from "../output/colours.ts";
import { instant } from "../output/human.ts";
import type { View } from "../output/printer.ts";

/** Entries of the audit trail as `audit` prints them. */
export function auditListView(directory: Directory): View<AuditItem> {
  const { hostName } = directory;
  const names = new Map([...directory.vms, ...directory.hosts].map(({ uuid, name }) => [uuid, name]));
  const who = (item: AuditItem) => names.get(item.who) ?? item.who;
  const target = (item: AuditItem) => names.get(item.target) ?? item.target;
  return {
    name: ({ request }) => request,
    columns: [
      { heading: "TIME", text: ({ time }) => instant(time), minWidth: 20 },
      { heading: "HOST", text: ({ host }) => hostName(host), minWidth: 6, spare: 3 },
      { heading: "WHO", text: (item) => who(item) || "?", minWidth: 6 },
      { heading: "FROM", text: ({ from }) => from || "socket", minWidth: 6, spare: 2 },
      { heading: "OPERATION", text: ({ operation }) => operationWord(operation) || "-", minWidth: 9 },
      { heading: "ON", text: (item) => target(item) || "-", minWidth: 6, spare: 1 },
      { heading: "RESULT", text: auditResult, style: (item) => STYLES[auditResult(item)], minWidth: 7 },
      { heading: "WHY", text: ({ note }) => note || "-", minWidth: 12, wraps: true },
    ],
    record: (item) => ({
      time: instant(item.time),
      host: hostName(item.host),
      hostuuid: item.host,
      request: item.request,
      who: item.who === "" ? null : who(item),
      from: item.from === "" ? null : item.from,
      operation: item.operation === "" ? null : item.operation,
      target: item.target === "" ? null : item.target,
      targetname: names.get(item.target) ?? null,
      tracked: item.tracked === "" ? null : item.tracked,
      result: auditResult(item),
      status: item.status ?? null,
      note: item.note === "" ? null : item.note,
    }),
  };
}

const STYLES: Readonly<Partial<Record<AuditResult, Style>>> = {
  done: "green",
  refused: "yellow",
  failed: "red",
};
