// SPDX-License-Identifier: GPL-2.0-or-later
/** The form that changes the same settings of several VMs. */
import { definitionFromFlags } from "../../cli/definition/flags.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import { messageOf } from "../live/api.ts";
import type { Call } from "../live/calls.ts";
import type { VmRow } from "../live/messages.ts";
import { vmWords } from "../parts/command_line.tsx";
import { showForm } from "../parts/form_dialog.tsx";
import type { FieldSpec } from "../parts/form_field.tsx";
import { callsInTurn } from "../parts/in_turn.ts";
import { commandWords, definitionFlagsOf, type FlagValues } from "../settings/setting.ts";
import { DurationField, SizeField } from "../widgets/units.tsx";
import { groupedWarnings } from "../../cli/output/grouped_warnings.ts";
import { CHECKED_MAX, Members, type Selection } from "./bulk_forms.tsx";
import { readVm, updating } from "./definitions.ts";
import { namesOf } from "./requests.ts";

const PARALLEL_CHECKS = 4;

const TEXT = { placeholder: "Unchanged", isHalf: true } as const;
const SWITCH = { isHalf: true, options: [["", "Unchanged"], ["yes", "On"], ["no", "Off"]] } as const;

/** Each key is a flag of `vm update`. */
const FIELDS: readonly FieldSpec<Record<string, string>>[] = [
  { key: "cpus", label: "vCPUs", ...TEXT },
  { key: "memory", label: "Memory", widget: SizeField, ...TEXT },
  { key: "autostart", label: "Start at boot", ...SWITCH },
  { key: "deletion-protection", label: "Deletion protection", ...SWITCH },
  { key: "start-order", label: "Start order", ...TEXT },
  { key: "start-delay", label: "Start delay", widget: DurationField, ...TEXT },
];

export function edit(selection: Selection): void {
  const { vms } = selection;
  showForm<Record<string, string>, unknown>({
    title: `Edit ${namesOf(vms)}`,
    action: "Save changes",
    children: <Members {...selection} />,
    initial: Object.fromEntries(FIELDS.map(({ key }) => [key, ""])),
    fields: () => FIELDS,
    plan(values) {
      const changed = FIELDS.filter(({ key }) => values[key]);
      const change = new Map(changed.map(({ key }) => [key, [values[key] ?? ""]]));
      // It throws what is wrong with a value.
      definitionFlagsOf(change);
      return {
        call: updatingAll(changed.length > 0 ? vms : [], change),
        words: changed.length > 0 ? ["vm", "update", ...vmWords(vms), ...commandWords(change)] : [],
        effects: changed.length === 0 ? ["Nothing yet. Empty fields keep the value that each VM has."] : [
          `Each VM gets these settings: ${changed.map(({ label }) => label).join(", ")}. All others stay.`,
          "What a running guest cannot take waits for its next start. Keep this tab open until the end.",
        ],
        done: "",
      };
    },
  });
}

function updatingAll(vms: readonly VmRow[], change: FlagValues): Call {
  // Each definition is read just before its change, so that no other edit is overwritten.
  const updateOf = async ({ uuid }: VmRow, signal?: AbortSignal): Promise<Call> => {
    const read = await readVm(uuid, signal);
    return updating(read, definitionFromFlags(definitionFlagsOf(change), read.def, read.def));
  };
  const calls = vms.map((vm) => ({
    name: vm.name,
    call: { send: async (report) => await (await updateOf(vm)).send(report) } satisfies Call,
  }));
  return {
    ...callsInTurn(calls, { noun: "VM", verb: "update", doing: "Updating", done: "Updated" }),
    async check(signal) {
      const checked = vms.slice(0, CHECKED_MAX);
      const warnings = new Map<VmRow, string>();
      const refusals: unknown[] = [];
      await forEachConcurrently(PARALLEL_CHECKS, checked, async (vm) => {
        try {
          warnings.set(vm, (await (await updateOf(vm, signal)).check?.(signal) ?? []).join("; "));
        } catch (error) {
          refusals.push(error);
          warnings.set(vm, `this will fail. ${messageOf(error)}`);
        }
      });
      if (refusals.length > 0 && refusals.length === vms.length) throw refusals[0];
      return [
        ...groupedWarnings(checked.map((vm) => ({ name: vm.name, warning: warnings.get(vm) })))
          .map((line) => `For ${line}`),
        ...checked.length < vms.length
          ? [`Only the first ${CHECKED_MAX} of ${vms.length} VMs were checked.`]
          : [],
      ];
    },
  };
}
