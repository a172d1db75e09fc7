// SPDX-License-Identifier: GPL-2.0-or-later
import { normaliseVmdef } from "../../model/definition/normalise.ts";
import type { Vmdef } from "../../model/vm.ts";
import { type DefinitionFlags, definitionFromFlags, withProfileFlags } from "./flags.ts";

/** What a preset may leave to each VM. */
const REST = normaliseVmdef({
  name: "preset",
  cpudef: { model: "host-model" },
  osdisk: { path: "/vms/ds/preset.qcow2" },
  memory: { total: 1_024 },
});

/**
 * A mistake would otherwise only show when somebody else uses the preset. Returns it on top of {@link REST}.
 * @throws VirtxError invalid
 */
export function checkPreset(flags: DefinitionFlags): Vmdef {
  return definitionFromFlags(withProfileFlags(flags), REST);
}
