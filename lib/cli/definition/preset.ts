// SPDX-License-Identifier: GPL-2.0-or-later
import { normaliseVmdef } from "../../model/definition/normalise.ts";
import { type DefinitionFlags, definitionFromFlags } from "./flags.ts";

/** What a preset may leave to each VM. */
const REST = normaliseVmdef({
  name: "preset",
  cpudef: { model: "host-model" },
  osdisk: { path: "/vms/ds/preset.qcow2" },
  memory: { total: 1_024 },
});

/** A mistake would otherwise only show when somebody else uses the preset. @throws VirtxError invalid */
export function checkPreset(flags: DefinitionFlags): void {
  definitionFromFlags(
    { ...flags, firmware: flags.firmware ?? (flags.secureBoot ? "uefi" : undefined) },
    REST,
  );
}
