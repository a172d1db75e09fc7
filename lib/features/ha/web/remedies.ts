// SPDX-License-Identifier: GPL-2.0-or-later
import { ACTIONS } from "../../../page/actions/actions.tsx";
import { call } from "../../../page/live/calls.ts";
import type { HostRow, VmRow } from "../../../page/live/messages.ts";
import { cluster } from "../../../page/live/store.ts";
import { vmWords } from "../../../page/parts/command_line.tsx";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import type { RemedyControls } from "../../../page/parts/remedy_control.ts";
import { form, onHost, onVm, rowButton, screen, vmAction } from "../../../page/remedies/kinds.ts";
import { THAW } from "./ha.tsx";

export const REMEDIES: RemedyControls = {
  "ha disable": onVm("Disable HA", ACTIONS.edit, disable),
  "ha enable": { ...vmAction(ACTIONS.ha), label: "Enable HA" },
  "ha status": screen("HA status", "ha/status"),
  "ha thaw": form(THAW),
  "host confirm-dead": onHost(
    "Confirm host is off",
    confirmDead,
    ({ uuid }) => cluster.answers(uuid) && "it still answers",
  ),
  "host fence set": rowButton("Set fence device", "ha/status", "Set device"),
};

function disable(vm: VmRow): void {
  showForm({
    title: `Disable high availability for ${vm.name}?`,
    action: "Disable",
    plan: () => ({
      call: call("DELETE /vms/{uuid}/ha", { uuid: vm.uuid }),
      words: ["ha", "disable", ...vmWords([vm])],
      effects: ["It stays off after a crash or the loss of its host."],
      done: `High availability of ${vm.name} is off.`,
    }),
  });
}

function confirmDead({ uuid, name }: HostRow): void {
  showForm({
    title: `Is ${name} powered off?`,
    action: "Confirm",
    confirmWith: name,
    skipsDryRun: true,
    plan: () => ({
      call: call("POST /hosts/{uuid}/confirm-dead", { uuid }),
      words: ["host", "confirm-dead", name],
      effects: [
        "Unless it still writes heartbeats, its leases become free, and other hosts can start its VMs.",
        `If a guest still runs on ${name}, its disks may be destroyed.`,
      ],
      done: `The leases of ${name} are free.`,
    }),
  });
}
