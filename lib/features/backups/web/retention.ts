// SPDX-License-Identifier: GPL-2.0-or-later
import { keepText } from "../cli/backup_flags.ts";
import type { BackupTargetSettings } from "../../../model/api.gen.ts";
import { type Keep, KEEP_PERIODS, keepTotal } from "../../../model/storage/retention.ts";
import { flags } from "../../../page/parts/flags.ts";
import type { FieldSpec } from "../../../page/parts/form_field.tsx";
import { countIn, sizeFlag, sizeIn } from "../../../page/objects/values.ts";
import { TimeZoneField } from "../../../page/widgets/schedule.tsx";
import { RateField } from "../../../page/widgets/units.tsx";

/** The settings that backup jobs and targets share. */
type Shared = Pick<BackupTargetSettings, "keep" | "timezone" | "bandwidth">;
type Texts = Record<keyof Keep | "timezone" | "bandwidth", string>;

export function retentionValues({ keep = {}, timezone = "UTC", bandwidth }: Shared): Texts {
  const counts = Object.fromEntries(KEEP_PERIODS.map((period) => [period, `${keep[period] || ""}`]));
  return { ...counts as Record<keyof Keep, string>, timezone, bandwidth: sizeFlag(bandwidth || undefined) };
}

export function retentionFields(): readonly FieldSpec<Texts>[] {
  return [
    {
      key: "timezone",
      label: "Time zone",
      isHalf: true,
      isRequired: true,
      widget: TimeZoneField,
    },
    ...KEEP_PERIODS.map((key) => ({ key, label: `Keep ${key}`, issue: `keep.${key}`, isSmall: true })),
    {
      key: "bandwidth",
      label: "Bandwidth limit",
      placeholder: "Unlimited",
      widget: RateField,
      isHalf: true,
      isAdvanced: true,
    },
  ];
}

/** The body and the flags for the changed fields. */
export function retentionChange(
  edits: Partial<Texts>,
): { readonly body: Shared; readonly words: readonly string[] } {
  const counts = KEEP_PERIODS.map((period) => [period, countIn(edits, period, 0)] as const);
  const { timezone } = edits, bandwidth = sizeIn(edits, "bandwidth", 0);
  const keeps = Object.fromEntries(counts.map(([period, count]) => [`keep-${period}`, count]));
  return {
    body: { keep: Object.fromEntries(counts), timezone, bandwidth },
    words: flags({ timezone, ...keeps, bandwidth: sizeFlag(bandwidth) }),
  };
}

export function retentionEffect(values: Texts): string {
  const { keep = {} } = retentionChange(values).body;
  return keepTotal(keep) > 0 ? `Kept for each VM: ${keepText({ keep })}. Older backups are deleted.` : "";
}
