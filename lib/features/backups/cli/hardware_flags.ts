// SPDX-License-Identifier: GPL-2.0-or-later
import type { Flag } from "../../../cli/core/command.ts";
import { VIDEO_MODELS } from "../../../model/hardware.ts";

/** What a restore can change of a new VM, if its host lacks what the backup has. */
export const HARDWARE_FLAGS: readonly Flag[] = [
  { name: "machine", value: "<type>", summary: "Another machine type for the new VM: pc, q35, or a version" },
  { name: "video", value: "<model>", choices: VIDEO_MODELS, summary: "Another video card for the new VM" },
  { name: "cpu-model", value: "<model>", summary: "Another CPU model for the new VM" },
  { name: "firmware", value: "<kind>", choices: ["bios", "uefi"], summary: "Other firmware for the new VM" },
  { name: "no-secure-boot", summary: "The new VM does without Secure Boot" },
  { name: "no-tpm", summary: "The new VM does without its TPM, whose state stays in the backup" },
];
