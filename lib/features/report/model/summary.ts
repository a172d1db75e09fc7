// SPDX-License-Identifier: GPL-2.0-or-later
/** Chooses what the weekly summary says. Like the report, it calls unknown what it cannot know. */
import { counted } from "../../../cli/output/human.ts";
import { displayName } from "../../../model/access/principal.ts";
import { EXPIRY_NOTICE_MS, isShortLived } from "../../../model/access/token_expiry.ts";
import type { ClusterProblem, PoolForecast } from "../../../model/api.gen.ts";
import type { ProblemCode } from "../../../model/problem_codes.ts";
import {
  byWording,
  type Group,
  groupProblems,
  subjectNames,
  subjectsText,
} from "../../../model/problem_groups.ts";
import { dayOf } from "../../../std/clock.ts";
import { listed } from "../../../std/listed.ts";
import { type Facts, type Known, valueOf } from "./facts.ts";
import { buildReport, type Report, type VmReport } from "./report.ts";
import { copyText, summaryText } from "./texts.ts";

const DAY_MS = 86_400_000;
const WEEK_MS = 7 * DAY_MS;
/** How far ahead it looks for pools that fill, and for what expires. */
const AHEAD_DAYS = 60;
const ITEMS_MAX = 20;
const NAMES_MAX = 20;
const EXPIRY_CODES: ReadonlySet<string> = new Set<ProblemCode>([
  "certificate_expiring",
  "site_certificate",
  "token_expiring",
  "trust_expiring",
]);

export interface PoolFacts {
  readonly path: string;
  readonly forecast: Known<PoolForecast | undefined>;
}

export interface SummaryFacts extends Facts {
  readonly problems: readonly ClusterProblem[];
  readonly pools: Known<readonly PoolFacts[]>;
  /** Undefined without a CA. */
  readonly caExpires: Known<number | undefined>;
}

export interface SummaryItem {
  readonly tone: "bad" | "warn" | "good" | "plain";
  readonly title: string;
  readonly details?: readonly string[];
}

export interface Summary {
  readonly time: number;
  /** Its hosts. */
  readonly site: string;
  /** What needs attention, in one line. */
  readonly verdict: string;
  readonly sections: readonly { readonly title: string; readonly items: readonly SummaryItem[] }[];
}

export function buildSummary(facts: SummaryFacts): Summary {
  const report = buildReport(facts);
  const muted = groupProblems(facts.problems.filter(({ muted }) => muted));
  const open = groupProblems(
    facts.problems.filter(({ muted, code, severity }) =>
      !muted && (severity !== "info" || !EXPIRY_CODES.has(code))
    ),
  );
  const sections = [
    section("Open problems", open.map(problemItem), "None"),
    section("Muted problems", muted.map(problemItem)),
    section("Backups", backupItems(facts, report)),
    section("Restore drills", drillItems(report)),
    section("Pools that will fill", poolItems(facts), `None within ${AHEAD_DAYS} days`),
    section("What expires", expiryItems(facts), `Nothing within ${EXPIRY_NOTICE_MS / DAY_MS} days`),
    section("Notes", report.notes.map((title) => ({ tone: "plain", title }))),
  ].filter(({ items }) => items.length > 0);
  const problems = open.filter(([{ severity }]) => severity !== "info").length;
  const uncopied = report.vms.filter(({ newest }) => newest.status === "none").length;
  const hasWarning = sections.some(({ items }) =>
    items.some(({ tone }) => tone === "bad" || tone === "warn")
  );
  const verdict = [
    problems > 0 && counted(problems, "open problem"),
    muted.length > 0 && counted(muted.length, "muted problem"),
    uncopied > 0 && `${counted(uncopied, "VM")} without a copy`,
  ].filter(Boolean).join(", ") || (hasWarning ? "no open problems, but see below" : "all is well");
  return { time: facts.now, site: listed(facts.hosts, 2), verdict, sections };
}

function section(title: string, all: readonly SummaryItem[], ifNone?: string): Summary["sections"][number] {
  if (all.length === 0 && ifNone) return { title, items: [{ tone: "good", title: ifNone }] };
  const more: SummaryItem = { tone: "plain", title: `And ${all.length - ITEMS_MAX} more` };
  return { title, items: all.length > ITEMS_MAX ? [...all.slice(0, ITEMS_MAX), more] : all };
}

function problemItem(group: Group<ClusterProblem>): SummaryItem {
  const [{ code, title = code, severity, subject, since, muted }] = group;
  const what = group.length > 1 ? subjectsText(group) : subject.name;
  const mute = muted &&
    `Muted until ${dayOf(muted.until)} by ${displayName(muted.by)}${muted.note && `: ${muted.note}`}`;
  return {
    tone: muted || severity === "info" ? "plain" : severity === "critical" ? "bad" : "warn",
    title: what ? `${title}: ${what}` : title,
    details: [
      ...byWording(group).slice(0, 3).map((same) =>
        group.length > 1 ? `${subjectNames(same, 3)}: ${same[0].reason}` : same[0].reason
      ),
      `${{ critical: "Critical", warning: "Warning", info: "Advice" }[severity]} since ${dayOf(since)}`,
      ...mute ? [mute] : [],
    ],
  };
}

function backupItems({ now, backups }: SummaryFacts, report: Report): SummaryItem[] {
  const { vms } = report;
  if (vms.length === 0) return [];
  const found = vms.filter(({ newest }) => newest.status === "found");
  const old = found.filter(({ newest }) => now - (newest.latest?.taken ?? 0) > WEEK_MS);
  const fresh = found.length - old.length;
  const recent = valueOf(backups)?.items.filter(({ taken }) => now - taken <= WEEK_MS);
  const untrusted = recent?.filter(({ isTrusted }) => !isTrusted).length;
  const kept = recent &&
    `Backups from those days that are still in the pools: ${recent.length}${
      untrusted ? `, of which ${untrusted} damaged or suspect` : ""
    }.`;
  return [
    {
      tone: fresh === vms.length ? "good" : "plain",
      title: `VMs with a copy from the past 7 days: ${fresh} of ${vms.length}`,
      details: [...kept ? [kept] : [], summaryText(report)],
    },
    ...vmItem("bad", "without a copy", vms.filter(({ newest }) => newest.status === "none")),
    ...vmItem("warn", "with only an older copy", old, ({ newest }) => copyText(newest, dayOf)),
    ...vmItem("warn", "whose copies are unknown", vms.filter(({ newest }) => newest.status === "unknown")),
  ];
}

function drillItems({ time, vms }: Report): SummaryItem[] {
  const passed = vms.filter(({ drill }) => drill.latest?.passed);
  const recent = passed.filter(({ drill }) => time - (drill.latest?.time ?? 0) <= WEEK_MS);
  const title = `${counted(passed.length, "VM")} whose last drill has passed`;
  return [
    ...vmItem(
      "bad",
      "whose last drill has failed",
      vms.filter(({ drill }) => drill.latest?.passed === false),
      ({ drill }) => dayOf(drill.latest?.time ?? 0),
    ),
    ...passed.length > 0
      ? [{ tone: "good", title, details: [`In the past 7 days: ${recent.length}`] } as const]
      : [],
    ...vmItem("plain", "without a drill", vms.filter(({ drill }) => drill.status === "none")),
    ...vmItem("warn", "whose drills are unknown", vms.filter(({ drill }) => drill.status === "unknown")),
  ];
}

function vmItem(
  tone: SummaryItem["tone"],
  which: string,
  vms: readonly VmReport[],
  detailOf?: (vm: VmReport) => string,
): SummaryItem[] {
  const names = vms.map((vm) => detailOf ? `${vm.name} (${detailOf(vm)})` : vm.name);
  return vms.length === 0
    ? []
    : [{ tone, title: `${counted(vms.length, "VM")} ${which}`, details: [listed(names, NAMES_MAX)] }];
}

function poolItems({ now, pools }: SummaryFacts): SummaryItem[] {
  if ("unknown" in pools) return [unknownItem("The pools are", pools.unknown)];
  return pools.value.flatMap(({ path, forecast }): SummaryItem[] => {
    if ("unknown" in forecast) return [unknownItem(`The growth of ${path} is`, forecast.unknown)];
    const { full = Infinity } = forecast.value ?? {};
    if (full - now > AHEAD_DAYS * DAY_MS) return [];
    return [{
      tone: "warn",
      title: path,
      details: [`At its present growth, it is full ${whenText(full, now)}`],
    }];
  });
}

function expiryItems({ now, tokens, caExpires, problems }: SummaryFacts): SummaryItem[] {
  const reported = problems.filter(({ code, severity, muted }) =>
    EXPIRY_CODES.has(code) && severity === "info" && !muted
  );
  // These have their details in the sections of the problems.
  const others = problems.filter((problem) => EXPIRY_CODES.has(problem.code) && !reported.includes(problem));
  const covered = new Set(reported.map(({ subject }) => subject.name));
  const ends = [
    ...(valueOf(tokens) ?? []).filter((token) => !isShortLived(token) && !covered.has(`tokens/${token.name}`))
      .map(({ name, expires }) => ({ title: `Token ${name}`, expires })),
    { title: "The cluster's CA", expires: valueOf(caExpires) || Infinity },
  ].filter(({ expires }) => expires - now <= AHEAD_DAYS * DAY_MS).sort((a, b) => a.expires - b.expires);
  return [
    ...reported.map((
      { code, title = code, reason },
    ) => ({ tone: "warn", title, details: [reason] } as const)),
    ...Array.from(
      new Set(others.map(({ code, title = code }) => title)),
      (title) => ({ tone: "plain", title, details: ["See the problems above"] } as const),
    ),
    ...ends.map((
      { title, expires },
    ) => ({ tone: "plain", title, details: [`Expires ${whenText(expires, now)}`] } as const)),
    ..."unknown" in tokens ? [unknownItem("The tokens are", tokens.unknown)] : [],
    ..."unknown" in caExpires ? [unknownItem("The end of the CA is", caExpires.unknown)] : [],
  ];
}

function unknownItem(what: string, why: string): SummaryItem {
  return { tone: "warn", title: `${what} unknown`, details: [why] };
}

function whenText(time: number, now: number): string {
  return `in ${counted(Math.max(1, Math.round((time - now) / DAY_MS)), "day")}, on ${dayOf(time)}`;
}
