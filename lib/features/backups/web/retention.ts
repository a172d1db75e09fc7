// SPDX-License-Identifier: GPL-2.0-or-later
import type { BackupTargetSettings } from "../../../model/api.gen.ts";
import { flags } from "../../../page/parts/flags.ts";
import type { FieldSpec } from "../../../page/parts/form_field.tsx";
import {
  KEEP_FIELDS,
  keepChange,
  keepEffect,
  type KeepTexts,
  keepValues,
} from "../../../page/objects/jobs.tsx";
import { sizeFlag, sizeIn } from "../../../page/objects/values.ts";
import { RateField } from "../../../page/widgets/units.tsx";

/** The settings that backup jobs and targets share. */
type Shared = Pick<BackupTargetSettings, "keep" | "timezone" | "bandwidth">;
type Texts = KeepTexts & { bandwidth: string };

export function retentionValues(settings: Shared): Texts {
  return { ...keepValues(settings), bandwidth: sizeFlag(settings.bandwidth || undefined) };
}

export function retentionFields(): readonly FieldSpec<Texts>[] {
  return [
    ...KEEP_FIELDS.map((field) => ({ ...field, isHalf: field.key === "timezone" })),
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
  const { body, words } = keepChange(edits);
  const bandwidth = sizeIn(edits, "bandwidth", 0);
  return { body: { ...body, bandwidth }, words: [...words, ...flags({ bandwidth: sizeFlag(bandwidth) })] };
}

export function retentionEffect(values: Texts): string {
  return keepEffect(values, "Older backups");
}
