// SPDX-License-Identifier: GPL-2.0-or-later
import type { Context } from "../../../cli/core/command.ts";
import { ExitCode } from "../../../cli/core/exit_code.ts";
import type { Input } from "../../../cli/core/input.ts";
import { instant } from "../../../cli/output/human.ts";
import type { Printer } from "../../../cli/output/printer.ts";
import { sanitize } from "../../../cli/output/sanitize.ts";
import type { Route } from "../../../client/routes.ts";
import { UserFiles } from "../../../posix/user_files.ts";
import { byName } from "../../../std/by_name.ts";
import { type Ask, gatherFacts } from "../client/facts.ts";
import { reportPage } from "../model/page.ts";
import type { LoginRule } from "../model/login_rules.ts";
import type { Login } from "../model/logins.ts";
import type { Drill } from "../model/places.ts";
import { buildReport, type CopyFinding, type Finding, type Report, type VmReport } from "../model/report.ts";
import { copyText, drillText, loginText, summaryText } from "../model/texts.ts";

/** A host without restic's cache downloads the record of every snapshot. */
const TIMEOUT_MS = 900_000;

/** `report`. */
export async function run({ cluster: connect, printer }: Context, input: Input): Promise<ExitCode> {
  const cluster = await connect();
  const [{ items, incomplete }, hosts] = await Promise.all([cluster.vmList(), cluster.hosts()]);
  const ask =
    ((route, input) => cluster.call<Route>(route, { ...input as object, timeoutMs: TIMEOUT_MS })) as Ask;
  const known = {
    now: Date.now(),
    hosts: hosts.map(({ name }) => name),
    vms: items.toSorted(byName),
    incomplete,
  };
  const report = buildReport(await gatherFacts(ask, known));
  const file = input.string("html");
  if (file === undefined) {
    await printer.one({ name: () => "report", record: recordOf }, report, () => textOf(report, printer));
    return ExitCode.ok;
  }
  using files = UserFiles.open();
  files.create(file, new TextEncoder().encode(reportPage(report)));
  printer.done({ name: file }, `${file}: written. ${summaryText(report)}`);
  return ExitCode.ok;
}

async function textOf(report: Report, printer: Printer): Promise<string> {
  const styleOf = ({ status }: Finding<unknown>) => status === "found" ? undefined : "yellow" as const;
  const vms = await printer.table<VmReport>({
    columns: [
      { heading: "VM", text: ({ name }) => name, minWidth: 8 },
      {
        heading: "NEWEST COPY",
        text: ({ newest }) => copyText(newest, instant),
        style: ({ newest }) => styleOf(newest),
        minWidth: 20,
        wraps: true,
      },
      {
        heading: "NEWEST OUT OF REACH",
        text: ({ immutable }) => copyText(immutable, instant),
        style: ({ immutable }) => styleOf(immutable),
        minWidth: 20,
        wraps: true,
      },
      { heading: "LAST DRILL", text: ({ drill }) => drillText(drill, instant), minWidth: 20, wraps: true },
    ],
  }, report.vms);
  const logins = await printer.table<Login>({
    columns: [
      { heading: "LOGIN", text: loginText, minWidth: 12 },
      { heading: "ROLE", text: ({ role }) => role },
      { heading: "VMS", text: ({ scope }) => scope, minWidth: 8 },
      { heading: "WEB UI", text: ({ browser }) => browser },
      { heading: "SECOND FACTOR", text: ({ secondFactor }) => secondFactor },
    ],
  }, report.logins);
  const rules = await printer.table<LoginRule>({
    columns: [
      { heading: "RULE FOR LOGINS", text: ({ meaning }) => meaning, minWidth: 20, wraps: true },
      { heading: "STATE", text: ({ state }) => state },
    ],
  }, report.loginRules);
  const notes = report.notes.map((note) => `${sanitize(note)}\n`).join("");
  return [`${summaryText(report)}\n`, vms, logins, rules, notes].filter((part) => part !== "").join("\n");
}

function recordOf(
  { time, hosts, vms, logins, loginRules, notes }: Report,
): Readonly<Record<string, unknown>> {
  const ofCopy = ({ status, latest, unknown, incomplete }: CopyFinding) => ({
    status,
    kind: latest?.kind ?? null,
    place: latest?.place ?? null,
    taken: latest ? instant(latest.taken) : null,
    unknown,
    incomplete: incomplete
      ? {
        kind: incomplete.kind,
        place: incomplete.place,
        taken: instant(incomplete.taken),
        lacks: incomplete.lacks,
      }
      : null,
  });
  const ofDrill = ({ status, latest, unknown }: Finding<Drill>) => ({
    status,
    passed: latest?.passed ?? null,
    place: latest?.place ?? null,
    time: latest ? instant(latest.time) : null,
    unknown,
  });
  return {
    time: instant(time),
    hosts,
    vms: vms.map(({ uuid, name, newest, immutable, drill }) => ({
      name,
      uuid,
      newest: ofCopy(newest),
      immutable: ofCopy(immutable),
      drill: ofDrill(drill),
    })),
    logins: logins.map(({ secondFactor, ...login }) => ({ ...login, second_factor: secondFactor })),
    login_rules: Object.fromEntries(loginRules.map(({ name, state }) => [name, state])),
    notes,
  };
}
