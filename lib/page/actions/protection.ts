// SPDX-License-Identifier: GPL-2.0-or-later
import { definitionFromFlags } from "../../cli/definition/flags.ts";
import type { VmRow } from "../live/messages.ts";
import { vmWords } from "../parts/command_line.tsx";
import { showForm } from "../parts/form_dialog.tsx";
import { commandWords, definitionFlagsOf } from "../settings/setting.ts";
import { readVm, updating } from "./definitions.ts";

/** Asks whether to turn a VM's deletion protection on or off. */
export async function setProtection(vm: VmRow, isOn: boolean): Promise<void> {
  const read = await readVm(vm.uuid);
  const state = isOn ? "on" : "off";
  const change = new Map([["deletion-protection", [isOn ? "yes" : "no"]]]);
  showForm({
    title: `Turn ${state} deletion protection for ${vm.name}?`,
    action: `Turn ${state}`,
    isDangerous: !isOn,
    plan: () => ({
      call: updating(read, definitionFromFlags(definitionFlagsOf(change), read.def, read.def)),
      words: ["vm", "update", ...vmWords([vm]), ...commandWords(change)],
      effects: [`${isOn ? "Nobody" : "Its operators"} can then delete it, or remove or overwrite its disks.`],
      done: `Deletion protection of ${vm.name} is ${state}.`,
    }),
  });
}
