// SPDX-License-Identifier: GPL-2.0-or-later
import type { Team } from "../../../model/api.gen.ts";
import { batchCall } from "../../../page/actions/bulk_forms.tsx";
import { ask } from "../../../page/live/api.ts";
import { shownFirst } from "../../../page/live/effects.ts";
import { cluster } from "../../../page/live/store.ts";
import { parsed, uuidOf } from "../../../page/objects/values.ts";
import { vmWords } from "../../../page/parts/command_line.tsx";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { linesOf } from "../../../page/parts/tags.tsx";
import { VmsField } from "../../../page/widgets/vms.tsx";
import { handOverChange } from "../model/hand_over.ts";

/** Asks which VMs a team gets. The dry run shows what goes with them. */
export function handOver(team: Team, teams: readonly Team[]): void {
  showForm({
    title: `Hand VMs to team ${team.name}`,
    action: "Hand over",
    initial: { vms: "" },
    fields: () => [{ key: "vms", label: "VMs", isRequired: true, widget: VmsField }],
    plan(values) {
      const uuids = parsed(values, "vms", (text) => linesOf(text).map((ref) => uuidOf(ref, "VM"))) ?? [];
      const vms = uuids.flatMap((uuid) => cluster.vms.get(uuid) ?? []);
      const changes = new Map(vms.map((vm) => [vm.uuid, handOverChange(vm, team, teams)]));
      const tagging = batchCall(vms, "POST /vms/{uuid}/tags", undefined, {
        body: ({ uuid }) => changes.get(uuid) ?? {},
        done: `handed to team ${team.name}`,
        parallel: 8,
      });
      const body = { vms: vms.map(({ uuid }) => uuid) };
      const check = async (signal: AbortSignal): Promise<readonly string[]> => [
        ...await tagging.check?.(signal) ?? [],
        ...(await ask("POST /teams/{name}/plan", { name: team.name, body, signal })).warnings,
      ];
      return {
        call: shownFirst({ ...tagging, check }),
        words: ["vm", "hand-over", ...vmWords(vms), "--team", team.name],
        effects: ["Their snapshots, backups and detached disks go with them, and other teams lose access."],
        done: "",
      };
    },
  });
}
