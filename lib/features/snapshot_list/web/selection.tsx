// SPDX-License-Identifier: GPL-2.0-or-later
/** Reverts to, edits or deletes the snapshots of several VMs. */
import { counted, nameList } from "../../../cli/output/human.ts";
import type { ClusterSnapshot } from "../../../model/api.gen.ts";
import { batchCall } from "../../../page/actions/bulk_forms.tsx";
import { isOff } from "../../../page/actions/definitions.ts";
import { namesOf } from "../../../page/actions/requests.ts";
import { type Call, call } from "../../../page/live/calls.ts";
import type { VmRow } from "../../../page/live/messages.ts";
import { cluster } from "../../../page/live/store.ts";
import { vmWords } from "../../../page/parts/command_line.tsx";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import type { Offer } from "../../../page/parts/list.tsx";
import { callsInTurn } from "../../../page/parts/in_turn.ts";

interface Chosen {
  readonly snapshot: ClusterSnapshot;
  readonly vm: VmRow;
}

/** Snapshots of VMs that the user may not change are left out. The forms name the others. */
export function selectionOffers(snapshots: readonly ClusterSnapshot[]): readonly Offer[] {
  const chosen = snapshots.flatMap((snapshot) => {
    const vm = cluster.vms.get(snapshot.vm);
    return vm && cluster.mayOperate(vm) ? { snapshot, vm } : [];
  });
  const may = chosen.length > 0;
  const isOnePerVm = new Set(chosen.map(({ vm }) => vm)).size === chosen.length;
  return [
    { label: "Revert", may: may && isOnePerVm, run: () => revert(chosen) },
    { label: "Edit", may, run: () => edit(chosen, isOnePerVm) },
    { label: "Delete", may, isDangerous: true, run: () => remove(chosen) },
  ];
}

/** A command takes one snapshot name. */
function wordsOf(verb: string, chosen: readonly Chosen[]): readonly string[] {
  const names = new Set(chosen.map(({ snapshot }) => snapshot.name));
  return names.size === 1 ? ["snapshot", verb, ...vmWords(chosen.map(({ vm }) => vm)), ...names] : [];
}

function membersText(chosen: readonly Chosen[]): string {
  const byName = Map.groupBy(chosen, ({ snapshot }) => snapshot.name);
  return Array.from(byName, ([name, same]) => `${name} of ${nameList(same.map(({ vm }) => vm))}`).join("; ");
}

function revert(chosen: readonly Chosen[]): void {
  const vms = chosen.map(({ vm }) => vm);
  const snapshots = new Map(chosen.map(({ vm, snapshot }) => [vm.uuid, snapshot]));
  // Only the guests that the form has named are stopped.
  const running = vms.filter(({ uuid }) => !isOff(uuid));
  const body = (vm: VmRow) => {
    const { name = "", consistency } = snapshots.get(vm.uuid) ?? {};
    const stop = running.includes(vm);
    const memory = consistency === "memory";
    return { name, stop, start: stop || memory, memory };
  };
  showForm({
    title: `Revert ${namesOf(vms)}?`,
    action: `Revert ${namesOf(vms)}`,
    isDangerous: true,
    children: <p class="muted">{membersText(chosen)}</p>,
    plan: () => ({
      call: batchCall(vms, "POST /vms/{uuid}/snapshots/revert", undefined, { body, done: "reverted" }),
      words: wordsOf("revert", chosen),
      effects: [
        "What each VM has written since its last snapshot is lost. All snapshots stay.",
        running.length > 0 && `Forced off and started again: ${nameList(running)}.`,
        chosen.some(({ snapshot }) => snapshot.consistency === "memory") &&
        "A VM whose snapshot has its memory resumes from there.",
      ],
      done: "",
    }),
  });
}

/** @param mayRename false if two snapshots of one VM would get the same name */
function edit(chosen: readonly Chosen[], mayRename: boolean): void {
  const what = counted(chosen.length, "snapshot");
  showForm({
    title: `Edit ${what}`,
    action: `Save ${what}`,
    children: <p class="muted">{membersText(chosen)}</p>,
    initial: { name: "", description: "" },
    fields: ({ name }) => [
      mayRename && { key: "name", label: "Name", placeholder: "Unchanged" },
      { key: "description", label: "Description", placeholder: "Unchanged", isRequired: !name },
    ],
    plan({ name, description }) {
      const body = { ...name && { name }, ...description && { description } };
      const calls = chosen.map(({ vm, snapshot }) => ({
        name: `${snapshot.name} of ${vm.name}`,
        call: call("PUT /vms/{uuid}/snapshots", { uuid: vm.uuid, query: { name: snapshot.name }, body }),
      }));
      const words = wordsOf("update", chosen);
      return {
        call: callsInTurn(calls, { noun: "snapshot", verb: "update", doing: "Updating", done: "Updated" }),
        words: words.length > 0 ? [...words, ...flags(body)] : [],
        effects: ["Their data stays the same. Keep this tab open until the end."],
        done: "",
      };
    },
  });
}

function remove(chosen: readonly Chosen[]): void {
  const what = counted(chosen.length, "snapshot");
  showForm({
    title: `Delete ${what}?`,
    action: `Delete ${what}`,
    isDangerous: true,
    children: <p class="muted">{membersText(chosen)}</p>,
    plan: () => ({
      call: deleting(chosen),
      words: wordsOf("delete", chosen),
      effects: [
        "You can no longer revert to them. The VMs keep their data. Keep this tab open until the end.",
      ],
      done: "",
    }),
  });
}

function deleting(chosen: readonly Chosen[]): Call {
  const calls = chosen.map(({ vm, snapshot: { name } }) => ({
    name: `${name} of ${vm.name}`,
    call: call("DELETE /vms/{uuid}/snapshots", { uuid: vm.uuid, query: { name } }),
  }));
  return callsInTurn(calls, { noun: "snapshot", verb: "delete", doing: "Deleting", done: "Deleted" });
}
