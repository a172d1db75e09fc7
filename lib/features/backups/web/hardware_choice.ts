// SPDX-License-Identifier: GPL-2.0-or-later
/** The fields of the restore form that replace a setting which the hosts of today cannot provide. */
import { Firmware } from "../../../model/enums.ts";
import { VIDEO_MODELS } from "../../../model/hardware.ts";
import type { Vmdef } from "../../../model/vm.ts";
import { flags } from "../../../page/parts/flags.ts";
import type { FieldSpec } from "../../../page/parts/form_field.tsx";
import { given } from "../../../std/given.ts";
import type { HardwareChoice } from "../model/restore/new_vm.ts";

export type HardwareValues =
  & Readonly<Record<"machine" | "video" | "cpu_model" | "firmware", string>>
  & Readonly<Record<"no_tpm", boolean>>;

export const SAVED_HARDWARE: HardwareValues = {
  machine: "",
  video: "",
  cpu_model: "",
  firmware: "",
  no_tpm: false,
};

const AS_SAVED = "As in the backup";

export function hardwareFields(saved: Pick<Vmdef, "tpm">): readonly FieldSpec<HardwareValues>[] {
  const fields: readonly FieldSpec<HardwareValues>[] = [
    { key: "machine", label: "Machine type", placeholder: AS_SAVED, suggestions: ["pc", "q35"] },
    { key: "cpu_model", label: "CPU type", placeholder: AS_SAVED },
    {
      key: "video",
      label: "Video card",
      options: [["", AS_SAVED], ...VIDEO_MODELS.map((model) => [model, model] as const)],
    },
    {
      key: "firmware",
      label: "Firmware",
      options: [["", AS_SAVED], ["uefi", "UEFI without Secure Boot"], ["bios", "BIOS"]],
    },
  ];
  return [
    ...fields.map((field) => ({ ...field, isHalf: true, isAdvanced: true })),
    ...saved.tpm ? [{ key: "no_tpm", label: "Leave out its TPM", isAdvanced: true } as const] : [],
  ];
}

/** @returns hardware: undefined unless something was chosen */
export function hardwarePlan(
  { video, firmware, no_tpm, ...typed }: HardwareValues,
): { readonly hardware: HardwareChoice | undefined; readonly words: readonly string[] } {
  const machine = typed.machine.trim() || undefined;
  const cpu_model = typed.cpu_model.trim() || undefined;
  const isUefi = firmware === "uefi";
  const hardware = given({
    machine,
    video: VIDEO_MODELS.find((model) => model === video),
    cpu_model,
    firmware: firmware === "" ? undefined : isUefi ? Firmware.uefi : Firmware.bios,
    secure_boot: isUefi ? false : undefined,
    tpm: no_tpm ? false : undefined,
  });
  return {
    hardware: Object.keys(hardware).length > 0 ? hardware : undefined,
    words: flags({
      machine,
      video,
      "cpu-model": cpu_model,
      firmware,
      "no-secure-boot": isUefi,
      "no-tpm": no_tpm,
    }),
  };
}
