// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { nameList } from "../../cli/output/human.ts";
import { auditResult, withoutBegun } from "../../model/access/audit.ts";
import type { AuditEntry } from "../../model/api.gen.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { useAnswer } from "../live/answers.ts";
import { ask } from "../live/api.ts";
import { parameter, setParameter } from "../live/location.ts";
import type { HostRow } from "../live/messages.ts";
import { cluster } from "../live/store.ts";
import { Note } from "../parts/basics.tsx";
import { Field } from "../parts/forms.tsx";
import { List } from "../parts/list.tsx";
import { Badge, operationTitle } from "../parts/states.tsx";
import { UserName } from "../parts/user_name.tsx";
import { dateText, twoLines } from "./common.tsx";

const LIMIT = 200;
const TYPING_MS = 500;
/** Leaves some of the browser's six connections free. */
const CONCURRENCY = 3;
const TONES = { begun: "unknown", ended: "off", done: "good", refused: "warn", failed: "bad" } as const;

/** The latest entries of all hosts' logs. It is not polled, because every host is asked. */
export function Audit(): JSX.Element {
  const [round, setRound] = useState(0), who = parameter("who"), host = parameter("host");
  const { value, error } = useAnswer([who, host, round], async (signal) => {
    const found: Entry[] = [], missing: HostRow[] = [];
    const hosts = cluster.hostsByName.filter(({ uuid }) => !host || uuid === host);
    await forEachConcurrently(CONCURRENCY, hosts, async (one) => {
      const query = { host: one.uuid, who: who.trim() || undefined, limit: LIMIT };
      const log = cluster.answers(one.uuid) &&
        await ask("GET /audit", { query, signal }).catch(() => undefined);
      if (log) found.push(...log.items.filter(isShown).map((entry) => ({ ...entry, host: one.uuid })));
      else missing.push(one);
    });
    return { items: withoutBegun(found).toSorted((a, b) => b.time - a.time).slice(0, LIMIT), missing };
  }, { afterMs: TYPING_MS });
  return (
    <List
      title="Latest entries"
      rows={value?.items}
      error={error}
      name={(entry) =>
        [nameOf(entry.who), actionOf(entry), nameOf(entry.target), auditResult(entry)].join(" ")}
      id={({ host, n }) => `${host} ${n}`}
      empty="No entries."
      columns={[
        ["Action", (entry) => twoLines(actionOf(entry), nameOf(entry.target))],
        ["User", ({ who, from }) => twoLines(who ? <UserName id={who} /> : "Unknown", from)],
        [
          "Result",
          (entry) =>
            entry.note === "a dry run"
              ? <Badge tone="off" text="Dry run" />
              : twoLines(<Badge tone={TONES[auditResult(entry)]} text={auditResult(entry)} />, entry.note),
        ],
        ["Host", ({ host }) => cluster.hostName(host)],
        ["Time", ({ time }) => dateText(time, "medium")],
      ]}
      actions={[{ label: "Refresh", may: "admin", run: () => setRound(round + 1) }]}
    >
      <div class="row">
        <Field label="User" placeholder="All" value={who} set={(text) => setParameter("who", text)} />
        <Field
          label="Host"
          value={host}
          set={(uuid) => setParameter("host", uuid)}
          options={[["", "All"], ...cluster.hostsByName.map(({ uuid, name }) => [uuid, name] as const)]}
        />
      </div>
      {!!value?.missing.length && <Note tone="warn">Cannot read the log of {nameList(value.missing)}.</Note>}
    </List>
  );
}

type Entry = AuditEntry & { readonly host: string };

/** Hosts send each other the steps of a check, which has its own entry. Failures stay visible. */
function isShown(entry: AuditEntry): boolean {
  const isStep = /^(Pool|Network)Step$/.test(entry.operation ?? "") && cluster.hosts.has(entry.who ?? "");
  return !isStep || ["refused", "failed"].includes(auditResult(entry));
}

function actionOf({ operation }: Entry): string {
  return operation ? operationTitle({ op: operation }) : "Request";
}

function nameOf(id = ""): string {
  return (cluster.vms.get(id) ?? cluster.hosts.get(id))?.name ?? id;
}
