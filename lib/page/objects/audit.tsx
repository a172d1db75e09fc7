// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { nameList } from "../../cli/output/human.ts";
import { auditChanges, auditSections } from "../../cli/views/audit_values.ts";
import { type AuditFindings, auditId, type AuditItem, byOperation, searchAudit } from "../../client/audit.ts";
import { auditResult, auditTarget, parseUntil, withoutBegun } from "../../model/access/audit.ts";
import type { AuditEntry } from "../../model/api.gen.ts";
import { isUuid } from "../../model/uuid.ts";
import { useAnswer } from "../live/answers.ts";
import { ask } from "../live/api.ts";
import { parameter, setParameter } from "../live/location.ts";
import { cluster } from "../live/store.ts";
import { Card, Note } from "../parts/basics.tsx";
import { Facts } from "../parts/facts.tsx";
import { showReport } from "../parts/form_dialog.tsx";
import { Field } from "../parts/forms.tsx";
import { List } from "../parts/list.tsx";
import { operationTitle } from "../parts/operation_title.ts";
import { Badge } from "../parts/states.tsx";
import { UserName } from "../parts/user_name.tsx";
import { dateText, twoLines } from "./common.tsx";
import { advised } from "../parts/advice.tsx";

const LIMIT = 200;
const TYPING_MS = 500;
/** Leaves some of the browser's six connections free. */
const CONCURRENCY = 3;
const TONES = { begun: "unknown", ended: "off", done: "good", refused: "warn", failed: "bad" } as const;

/** The latest entries of all hosts' logs. It is not polled, because every host is asked. */
export function Audit(): JSX.Element {
  const [round, setRound] = useState(0);
  const filters = {
    object: parameter("object"),
    who: parameter("who"),
    host: parameter("host"),
    until: parameter("until"),
  };
  const { object, who, host, until } = filters;
  const { value, error } = useAnswer([object, who, host, until, round], (signal) => search(filters, signal), {
    afterMs: TYPING_MS,
  });
  // A server that is alone may still keep the logs of hosts that have left.
  const showsHosts = !cluster.isAlone || host !== "" || !!value?.items.some(({ isCopy }) => isCopy);
  return (
    <List
      title="Latest entries"
      rows={value?.items}
      error={error}
      name={(entry) =>
        [nameOf(entry.who) ?? entry.who, actionOf(entry), auditTarget(entry, nameOf), auditResult(entry)]
          .join(" ")}
      id={auditId}
      empty="No entries."
      columns={[
        ["Action", (entry) => twoLines(actionOf(entry), auditTarget(entry, nameOf))],
        ["User", ({ who, from }) => twoLines(who ? <UserName id={who} /> : "Unknown", from)],
        ["Result", resultOf],
        showsHosts &&
        ["Host", ({ hostName, isCopy }) => twoLines(hostName, isCopy && "From the copy of its log")],
        ["Time", ({ time }) => dateText(time, "medium")],
      ]}
      rowActions={(entry) => [{ label: "Details", may: "admin", run: () => showDetails(entry) }]}
      actions={[{ label: "Refresh", may: "admin", run: () => setRound(round + 1) }]}
    >
      <div class="row">
        <Field
          label="Object"
          placeholder="Name or UUID"
          value={object}
          set={(text) => setParameter("object", text)}
        />
        <Field label="User" placeholder="All" value={who} set={(text) => setParameter("who", text)} />
        {showsHosts && (
          <Field
            label="Host"
            value={host}
            set={(uuid) => setParameter("host", uuid)}
            options={[["", "All"], ...cluster.hostsByName.map(({ uuid, name }) => [uuid, name] as const)]}
          />
        )}
        <Field label="Until" type="date" value={until} set={(day) => setParameter("until", day)} />
      </div>
      {!!value?.missing.length && <Note tone="warn">Cannot read the log of {nameList(value.missing)}.</Note>}
    </List>
  );
}

async function search(
  { object, who, host, until }: Readonly<Record<"object" | "who" | "host" | "until", string>>,
  signal: AbortSignal,
): Promise<{ readonly items: readonly AuditItem[]; readonly missing: AuditFindings["failures"] }> {
  const name = object.trim() || undefined;
  const query = {
    ...name && isUuid(name) ? { target: name } : { name },
    who: who.trim() || undefined,
    until: parseUntil(until, ""),
    limit: LIMIT,
  };
  const stored = await ask("GET /audit/copies", { signal }).catch(() => undefined);
  const sources = {
    hosts: cluster.hostsByName.filter(({ uuid }) => !host || uuid === host),
    copies: stored?.items.filter((copy) => !host || copy.host === host) ?? [],
    concurrency: CONCURRENCY,
  };
  const { items, failures } = await searchAudit(sources, async (source) => {
    if ("host" in source && !cluster.answers(source.host)) throw new Error("The host does not answer");
    return await ask("GET /audit", { query: { ...query, ...source }, signal });
  });
  return { items: byOperation(withoutBegun(items.filter(isShown))).slice(0, LIMIT), missing: failures };
}

function resultOf(entry: AuditEntry): JSX.Element {
  const { note } = entry;
  if (note === "a dry run") return <Badge tone="off" text="Dry run" />;
  if (note === "completed") return <Badge tone="good" text="done" />;
  const result = note?.startsWith("failed: ") ? "failed" : auditResult(entry);
  return twoLines(<Badge tone={TONES[result]} text={result} />, advised(note?.replace(/^failed: /, "")));
}

function showDetails(entry: AuditItem): void {
  const { who, from, time, hostName, vm, warning } = entry;
  const changes = auditChanges(entry, "people").map(({ field, before, after, action }) =>
    [field, action ?? `${before || "none"} → ${after || "none"}`] as const
  );
  const sections = [
    ...changes.length > 0 ? [["Changes", changes] as const] : [],
    ...auditSections(entry, "people"),
  ];
  const facts = {
    User: who && (
      <>
        <UserName id={who} />
        {from && ` from ${from}`}
      </>
    ),
    Time: dateText(time, "medium"),
    Host: hostName,
    VM: vm,
    Result: resultOf(entry),
    Warning: warning,
  };
  showReport(
    `${actionOf(entry)} ${auditTarget(entry, nameOf)}`,
    <>
      {/* With the focus on Close, a long entry would open at its end. */}
      <div tabIndex={-1} autofocus>
        <Facts facts={facts} />
      </div>
      {sections.map(([title, fields]) => (
        <Card key={title} title={title}>
          <Facts facts={Object.fromEntries(fields)} />
        </Card>
      ))}
    </>,
  );
}

/** Hosts send each other the steps of a check, which has its own entry. Failures stay visible. */
function isShown(entry: AuditEntry): boolean {
  const isStep = /^(Pool|Network)Step$/.test(entry.operation ?? "") && cluster.hosts.has(entry.who ?? "");
  return !isStep || ["refused", "failed"].includes(auditResult(entry));
}

function actionOf({ operation, action }: AuditEntry): string {
  return operation ? operationTitle({ op: operation, action }) : "Request";
}

function nameOf(id: string): string | undefined {
  return (cluster.vms.get(id) ?? cluster.hosts.get(id))?.name;
}
