// SPDX-License-Identifier: GPL-2.0-or-later
import type { JSX } from "preact";
import type { Route } from "../../../client/routes.ts";
import { HEADERS } from "../../../http/headers.ts";
import type { VmList } from "../../../model/api.gen.ts";
import { useAnswer } from "../../../page/live/answers.ts";
import { ask, request } from "../../../page/live/api.ts";
import { cluster, compareNames } from "../../../page/live/store.ts";
import { twoLines } from "../../../page/objects/common.tsx";
import { dateText } from "../../../page/parts/dates.ts";
import { download } from "../../../page/parts/download.ts";
import { List } from "../../../page/parts/list.tsx";
import { Badge, capitalised } from "../../../page/parts/states.tsx";
import { type Ask, gatherFacts } from "../client/facts.ts";
import { reportPage } from "../model/page.ts";
import { buildReport, type Finding, type Report } from "../model/report.ts";
import {
  copyText,
  drillText,
  IMMUTABLE_MEANING,
  LOGINS_MEANING,
  loginText,
  summaryText,
} from "../model/texts.ts";
import { withLocalTimes } from "../../../page/parts/local_times.ts";

export function ReportScreen(): JSX.Element {
  const { value: report, error } = useAnswer("report", readReport);
  const save = (): void =>
    report &&
    download("recovery-report.html", new Blob([reportPage(report, zonedText)], { type: "text/html" }));
  return (
    <>
      <List
        title="What would survive"
        rows={report?.vms}
        error={error}
        name={({ name }) => name}
        id={({ uuid }) => uuid}
        empty="No VMs yet."
        columns={[
          ["VM", ({ name, uuid }) => <a href={`/ui/vms/${uuid}/backups`}>{name}</a>],
          ["Newest copy", ({ newest }) => cellOf(newest, copyText(newest, dateText))],
          ["Newest out of reach", ({ immutable }) => cellOf(immutable, copyText(immutable, dateText))],
          ["Last drill", ({ drill }) => cellOf(drill, drillText(drill, dateText))],
        ]}
        actions={[{ label: "Download to print", may: report !== undefined, run: save }]}
      >
        {report && <p>{summaryText(report)}</p>}
        {[IMMUTABLE_MEANING, ...report?.notes ?? []].map((note) => (
          <p key={note} class="hint">{withLocalTimes(note)}</p>
        ))}
      </List>
      <List
        title="Logins without a second factor"
        rows={error ? [] : report?.logins}
        name={loginText}
        empty="Unknown."
        columns={[
          ["Login", (login) => capitalised(loginText(login))],
          ["Role", ({ role }) => role],
          ["VMs", ({ scope }) => scope],
          ["Web UI", ({ browser }) => browser],
          ["Second factor", ({ secondFactor }) => secondFactor],
        ]}
      >
        <p class="hint">{LOGINS_MEANING}</p>
      </List>
      <List
        title="Rules for logins"
        rows={error ? [] : report?.loginRules}
        name={({ name }) => name}
        empty="Unknown."
        columns={[["Rule", ({ meaning }) => meaning], ["State", ({ state }) => state]]}
      />
    </>
  );
}

async function readReport(signal: AbortSignal): Promise<Report> {
  const asking = ((route, input) => ask<Route>(route, { ...input as object, signal })) as Ask;
  const hosts = Array.from(cluster.hosts.values(), ({ name }) => name);
  const response = await request("GET /vms", { signal });
  const { items }: VmList = await response.json();
  const vms = items.map(({ uuid, fields: { name } }) => ({ uuid, name })).sort((a, b) =>
    compareNames(a.name, b.name)
  );
  const incomplete = response.headers.get(HEADERS.incomplete) ?? undefined;
  return buildReport(await gatherFacts(asking, { now: cluster.now, hosts, vms, incomplete }));
}

/** A badge takes only the first word, since the rest may name disks. */
function cellOf({ status }: Finding<unknown>, text: string): JSX.Element | string {
  if (status === "found") return capitalised(withLocalTimes(text));
  const [, word = text, rest = ""] = /^(\w+)[:;] (.*)$/s.exec(text) ?? [];
  return twoLines(
    <Badge tone={status === "none" ? "warn" : "off"} text={word} />,
    capitalised(withLocalTimes(rest)),
  );
}

/** The file may be read in another time zone, so it names the browser's. */
function zonedText(time: number): string {
  return `${dateText(time)} (${Intl.DateTimeFormat().resolvedOptions().timeZone})`;
}
