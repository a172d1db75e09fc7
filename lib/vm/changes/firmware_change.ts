// SPDX-License-Identifier: GPL-2.0-or-later
/** The rules for a VM that gets other firmware or an OS profile. */
import { hasVarstore, variablesFile } from "../../domain_xml/copies/variables.ts";
import { BITLOCKER_WARNING, changesFirmware } from "../../model/definition/firmware.ts";
import { windowsWarnings } from "../../model/definition/os_profile.ts";
import { withKeptSettings } from "../../model/definition/settings.ts";
import { Firmware } from "../../model/enums.ts";
import { type FieldIssue, fieldIssue, safeIssues } from "../../model/error.ts";
import { safe } from "../../model/message.ts";
import { variablesPath } from "../../model/paths.ts";
import { restoredFrom } from "../../model/storage/backup.ts";
import { allDisks, isWritten, type Vmdef } from "../../model/vm.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { DefinitionObstacle } from "./obstacles.ts";
import type { ChangePlan } from "./change_plan.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { SecureBootParts } from "./secure_boot.ts";

/** The fields of {@link guestWarnings}. */
export const GUEST_FIELDS: readonly string[] = ["vmdef.os", "vmdef.firmware"];

/** Loads the certificates and the parser, which only VMs with UEFI need. */
export function secureBoot(): Promise<typeof import("./secure_boot.ts")> {
  return import("./secure_boot.ts");
}

/** For an update that is no undo. */
export function firmwareObstacles(
  def: Vmdef,
  old: Vmdef,
  mayDropSecureBoot: boolean = false,
): readonly DefinitionObstacle[] {
  if (!changesFirmware(def, old)) return [];
  const paths = allDisks(def).map(({ path }) => path);
  const losesDisk = allDisks(old).some((disk) => isWritten(disk) && !paths.includes(disk.path));
  return obstacles({
    // A request that merely leaves the field out must not make a guest unbootable.
    firmware: def.firmware === Firmware.bios && def.secure_boot !== false &&
      "its firmware is uefi; to change that to bios, also send secure_boot: false",
    // A program may send secure_boot: false as a mere default.
    secure_boot: old.secure_boot === true && !mayDropSecureBoot && !restoredFrom(def) &&
      "it has Secure Boot; keep firmware: uefi and secure_boot: true, or also send dropsecureboot: true",
    // Each has its own entry in the trash, so that one can be undone without the other.
    disks: losesDisk && !restoredFrom(def) &&
      "change the firmware in one update, and remove or move disks in another",
  });
}

/** What the guest may not cope with. */
export function guestWarnings(request: Vmdef, old: Vmdef | undefined): readonly FieldIssue[] {
  if (restoredFrom(request)) return [];
  const def = withKeptSettings(request, old);
  // The old definition comes from XML, which has no sizes.
  const warnings = windowsWarnings(def, old && { ...old, osdisk: { ...old.osdisk, size: def.osdisk.size } });
  if (!old || !changesFirmware(request, old)) return warnings;
  const loader = def.firmware === Firmware.uefi
    ? "a UEFI boot loader (Windows: mbr2gpt)"
    : "a BIOS boot loader";
  const messages = [
    def.firmware === old.firmware
      ? "its UEFI variables are replaced, including any keys that the guest has enrolled"
      : `the guest needs ${loader}, and may rename its NICs if the chipset changes`,
    ...old.tpm ? [BITLOCKER_WARNING] : [],
  ];
  return safeIssues([...warnings, ...messages.map((message) => ({ field: "vmdef.firmware", message }))]);
}

/** Reads the variables that a VM is about to lose, and puts them where the change keeps a copy of them. */
export async function gatherVariables(
  { variables }: Pick<Storage, "variables">,
  vm: string,
  xml: string,
): Promise<Uint8Array<ArrayBuffer>> {
  await variables.prepare();
  const file = variablesFile(xml);
  const content = file === undefined ? undefined : await variables.read(file);
  if (content && file !== variablesPath(vm)) await variables.install(vm, content);
  return content ?? new Uint8Array();
}

/** What a change of firmware replaces: a restore may bring variables, and otherwise the VM gets new ones. */
export function withoutOldVariables(restored: ChangePlan["replaces"]): NonNullable<ChangePlan["replaces"]> {
  return { by: restored?.by ?? "firmware", state: { uefi: new Uint8Array(), ...restored?.state } };
}

/**
 * For a VM with Secure Boot and no variables yet, such as one from before virt-fw-vars was installed, and for
 * one whose variables came from another kind of firmware.
 */
export async function prepareFirstStart(
  parts: SecureBootParts & { readonly log: Logger },
  { uuid, xml }: { readonly uuid: string; readonly xml: string },
): Promise<void> {
  if (!xml.includes(variablesPath(uuid))) return;
  const { variables } = parts.storage;
  const form = await variables.formOf(uuid);
  if (form === (hasVarstore(xml) ? "varstore" : "flash")) return;
  if (form !== undefined) {
    parts.log.warn("UEFI variables are for another kind of firmware; only boot entries are kept", {
      vm: uuid,
    });
  } else if (!showDomain(uuid, xml).def.secure_boot || await variables.exist(uuid)) return;
  const warning = await (await secureBoot()).prepareVariables(parts, uuid);
  if (warning) parts.log.warn(String(warning), { vm: uuid });
}

function obstacles(byField: Record<string, string | false | undefined>): readonly DefinitionObstacle[] {
  return Object.entries(byField).flatMap(([field, message]) =>
    message ? { code: "conflict", ...fieldIssue(`vmdef.${field}`, safe(message)) } : []
  );
}
