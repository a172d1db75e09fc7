// SPDX-License-Identifier: GPL-2.0-or-later
import type { Vmdef } from "../vm.ts";

type FirmwareChoice = Pick<Vmdef, "firmware" | "secure_boot">;

/** Said before Microsoft's CAs are enrolled. The TPM measures the keys of Secure Boot. */
export const BITLOCKER_WARNING =
  "BitLocker, or other encryption that the TPM unlocks, asks for its recovery key unless it was suspended";

/** Whether the UEFI variables of one VM fit the other. */
export function hasSameFirmware(one: FirmwareChoice, other: FirmwareChoice): boolean {
  return one.firmware === other.firmware && !one.secure_boot === !other.secure_boot;
}

/** Whether an update gives the VM other firmware. One without `secure_boot` keeps that. */
export function changesFirmware({ firmware, secure_boot }: FirmwareChoice, old: FirmwareChoice): boolean {
  return !hasSameFirmware({ firmware, secure_boot: secure_boot ?? old.secure_boot }, old);
}

/** What a client adds to an update in which its user has chosen to turn Secure Boot off. */
export function secureBootConsent(
  def: FirmwareChoice,
  old: FirmwareChoice,
): { readonly dropsecureboot?: true } {
  return old.secure_boot && !def.secure_boot ? { dropsecureboot: true } : {};
}

/** The update that gives a VM the firmware of an earlier time, and a chipset that can have it. */
export function withFirmwareOf(def: Vmdef, earlier: Vmdef): Vmdef {
  if (hasSameFirmware(def, earlier)) return def;
  const { firmware, secure_boot = false, machine = "" } = earlier;
  return { ...def, firmware, secure_boot, machine };
}
