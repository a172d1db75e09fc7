// SPDX-License-Identifier: GPL-2.0-or-later
/** The columns and fields that backup jobs and snapshot jobs share. */
import { parseSelector } from "../../cli/changes/selector.ts";
import { selectorText, storedSelector } from "../../cli/changes/stored_selector.ts";
import type { JobSelector, ScheduledJob } from "../../model/storage/job.ts";
import { type Keep, KEEP_PERIODS, keepText, keepTotal } from "../../model/storage/retention.ts";
import { cluster } from "../live/store.ts";
import { flags } from "../parts/flags.ts";
import type { FieldSpec } from "../parts/form_field.tsx";
import type { Column } from "../parts/list.tsx";
import { Badge } from "../parts/states.tsx";
import { linesOf } from "../parts/tags.tsx";
import { ScheduleField, TimeZoneField } from "../widgets/schedule.tsx";
import { SelectorField, VmsField } from "../widgets/vms.tsx";
import { dateText, twoLines } from "./common.tsx";
import { countIn, orNone, parsed, uuidOf } from "./values.ts";

export type KeepTexts = Record<keyof Keep | "timezone", string>;
type Retention = { readonly keep?: Keep | undefined; readonly timezone?: string | undefined };
type Coverage = {
  [Key in "only" | "selector" | "exclude" | "schedule" | "enabled"]?: ScheduledJob[Key] | undefined;
};
type CoverageTexts = Record<"only" | "selector" | "exclude" | "schedule", string> & { enabled: boolean };

/** The body and the flags for the changed fields. */
interface Change<Body> {
  readonly body: Body;
  readonly words: readonly string[];
}

export const JOB_COLUMNS: readonly Column<ScheduledJob & { readonly vms: number; readonly next: number }>[] =
  [
    ["Name", ({ name }) => name],
    ["VMs", (job) => twoLines(job.vms, coverageText(job))],
    ["Schedule", ({ schedule, timezone }) => twoLines(schedule, timezone)],
    [
      "Next run",
      ({ next }) => next ? twoLines(dateText(next), "Your time") : <Badge tone="off" text="Disabled" />,
    ],
    ["Keeps", keepText],
  ];

function coverageText({ selector, only = [], exclude }: ScheduledJob): string {
  const chosen = [...only.length > 3 ? ["By name"] : only.map(vmText), filtersOf(selector)];
  return (chosen.filter(Boolean).join(", ") || "All") +
    (exclude.length > 0 ? ` except ${exclude.length}` : "");
}

function filtersOf(selector: JobSelector): string {
  const host = cluster.hosts.get(selector.host ?? "")?.name ?? selector.host;
  return selectorText({ ...selector, host }).replace(/^all$/, "");
}

/** A VM in a list of a job. One that was deleted keeps its UUID. */
export function vmText(uuid: string): string {
  return cluster.vms.get(uuid)?.name ?? uuid;
}

/** Parses such a list, with one VM on each line. */
function vmsIn(text: string): readonly string[] {
  return linesOf(text).map((ref) => uuidOf(ref, "VM"));
}

export function coverageValues(job: Coverage): CoverageTexts {
  return {
    only: (job.only ?? []).map(vmText).join("\n"),
    selector: filtersOf(job.selector ?? {}),
    exclude: (job.exclude ?? []).map(vmText).join("\n"),
    schedule: job.schedule ?? "",
    enabled: job.enabled ?? true,
  };
}

export function selectorFields(
  { only, exclude }: CoverageTexts,
  before: CoverageTexts,
): readonly FieldSpec<CoverageTexts>[] {
  const named = {
    key: "only",
    label: "Only these VMs",
    placeholder: "All that match below",
    widget: VmsField,
  } as const;
  return only && !before.selector && !before.exclude ? [named] : [
    named,
    {
      key: "selector",
      label: "VMs",
      widget: (props) => <SelectorField {...props} except={linesOf(exclude)} />,
    },
    { key: "exclude", label: "Excluded VMs", placeholder: "None", widget: VmsField },
  ];
}

export function scheduleField(timezone: string): FieldSpec<CoverageTexts> {
  return {
    key: "schedule",
    label: "Schedule",
    isRequired: true,
    widget: (props) => <ScheduleField {...props} timezone={timezone} />,
  };
}

export function coveredText({ only, selector }: CoverageTexts): string {
  return only ? "These VMs" : `${selector ? "Matching" : "All"} VMs, including future ones,`;
}

export function coverageChange(
  differing: Partial<CoverageTexts>,
  values: Partial<CoverageTexts> = differing,
): Change<Coverage> {
  // The command replaces the selector and the names together.
  const isChosen = "only" in differing || "selector" in differing;
  const edits = { ...differing, ...isChosen && { only: values.only ?? "", selector: values.selector ?? "" } };
  const { selector, schedule, enabled } = edits;
  const selectorIn = (text: string): JobSelector =>
    text ? storedSelector(parseSelector(text, (ref) => uuidOf(ref, "host"), "The selector")) : {};
  return {
    body: {
      only: parsed(edits, "only", vmsIn),
      selector: parsed(edits, "selector", selectorIn),
      exclude: parsed(edits, "exclude", vmsIn),
      schedule,
      enabled,
    },
    words: flags({
      vm: parsed(edits, "only", linesOf),
      all: selector === "" && !values.only,
      selector,
      exclude: orNone(parsed(edits, "exclude", linesOf)),
      schedule,
      enable: enabled,
      disable: enabled === false,
    }),
  };
}

export function keepValues({ keep = {}, timezone = "UTC" }: Retention): KeepTexts {
  const counts = Object.fromEntries(KEEP_PERIODS.map((period) => [period, `${keep[period] || ""}`]));
  return { ...counts as Record<keyof Keep, string>, timezone };
}

export const KEEP_FIELDS: readonly FieldSpec<KeepTexts>[] = [
  { key: "timezone", label: "Time zone", isRequired: true, widget: TimeZoneField },
  ...KEEP_PERIODS.map((key) => ({ key, label: `Keep ${key}`, issue: `keep.${key}`, isSmall: true })),
];

export function keepChange(edits: Partial<KeepTexts>): Change<Retention> {
  const counts = KEEP_PERIODS.map((period) => [period, countIn(edits, period, 0)] as const);
  const { timezone } = edits;
  const keeps = Object.fromEntries(counts.map(([period, count]) => [`keep-${period}`, count]));
  return { body: { keep: Object.fromEntries(counts), timezone }, words: flags({ timezone, ...keeps }) };
}

/** @param others what retention deletes */
export function keepEffect(values: KeepTexts, others: string): string {
  const { keep = {} } = keepChange(values).body;
  return keepTotal(keep) > 0 ? `Kept for each VM: ${keepText({ keep })}. ${others} are deleted.` : "";
}
