// SPDX-License-Identifier: GPL-2.0-or-later
/** Promotes or switches over all VMs that are replicated with one remote. */
import { age, counted } from "../../../cli/output/human.ts";
import type { Batch, BatchItem, BatchResult, Remote, Replica } from "../../../model/api.gen.ts";
import { ask } from "../../../page/live/api.ts";
import { type Call, call } from "../../../page/live/calls.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import {
  FINAL,
  FINAL_EFFECT,
  PROOF,
  STOP,
  stopText,
  switchoverBody,
  switchoverFlags,
  WEAKER,
} from "./replica_forms.tsx";
import { keepingStopped, planSitePromotion } from "../client/site_promotion.ts";
import { groupedWarnings } from "../../../cli/output/grouped_warnings.ts";

const LOSSES_SHOWN = 10;
const MAY_CLOSE = "You can close this tab.";

export async function promoteAll({ name: remote }: Remote): Promise<void> {
  const { promoted: all, notes } = planSitePromotion(await replicasWith(remote, "replica"));
  const replicas = all.filter(({ synced }) => synced > 0);
  if (replicas.length === 0) throw new Error(`No replica from ${remote} is complete.`);
  const oldest = Math.min(...replicas.map(({ synced }) => synced));
  const incomplete = all.length - replicas.length;
  showForm({
    title: `Promote all replicas from ${remote}`,
    action: "Promote",
    confirmWith: remote,
    initial: { proof: "", start: false },
    fields: () => [PROOF, { key: "start", label: "Also start the VMs that were stopped" }],
    plan({ proof, start }) {
      const body = { fence: proof === "fence", confirm: proof === "confirm" };
      const own = flags({ from: remote, fence: body.fence, "confirm-down": body.confirm, start, yes: true });
      return {
        call: inOrder(
          replicas,
          "POST /replicas/{uuid}/promote",
          (vm) => ({ ...body, ...!start && keepingStopped(vm) }),
        ),
        words: ["replica", "promote", ...own],
        effects: [
          `This starts ${counted(replicas.length, "VM")} here, in start order.`,
          !start && "Those that were stopped at the source are promoted, but stay off.",
          ...notes,
          `The data is up to ${age(oldest, Date.now())} old. Later writes and the earlier points are lost.`,
          incomplete > 0 && `It leaves out ${counted(incomplete, "replica")} without a complete copy.`,
          body.confirm && `A VM that still runs at ${remote} will run twice.`,
          proof !== "" && replicas.some(({ startalone }) => startalone) &&
          `${remote} starts some of them without asking. Keep it off until the link is back, or they run twice.`,
          ...lossesOf(replicas),
          MAY_CLOSE,
        ],
        done: `The replicas from ${remote} were promoted.`,
      };
    },
  });
}

export async function switchAllOver({ name: remote }: Remote): Promise<void> {
  const vms = await replicasWith(remote, "source");
  if (vms.length === 0) throw new Error(`No VM can be switched over to ${remote}.`);
  showForm({
    title: `Switch all VMs over to ${remote}?`,
    action: "Switch over",
    confirmWith: remote,
    initial: { stop: "", weaker: false, final: false },
    fields: () => [STOP, WEAKER, FINAL],
    plan(values) {
      const body = switchoverBody(values);
      return {
        call: inOrder(vms, "POST /vms/{uuid}/switchover", () => body),
        words: [
          "vm",
          "switchover",
          ...vms.map(({ name }) => name),
          ...switchoverFlags(values),
        ],
        effects: [
          `This moves ${counted(vms.length, "VM")} to ${remote}, in start order.`,
          `Each guest ${stopText(values.stop)} here first.`,
          values.final && FINAL_EFFECT,
          ...lossesOf(vms),
          MAY_CLOSE,
        ],
        done: `The VMs are now at ${remote}.`,
      };
    },
  });
}

function lossesOf(replicas: readonly Replica[]): readonly string[] {
  const all = replicas.flatMap(({ name, losses = [] }) => losses.map((warning) => ({ name, warning })));
  const lines = groupedWarnings(all).map((line) => `${line}.`);
  return lines.length > LOSSES_SHOWN
    ? [...lines.slice(0, LOSSES_SHOWN), "The list of replicas has more."]
    : lines;
}

async function replicasWith(remote: string, role: Replica["role"]): Promise<readonly Replica[]> {
  return (await ask("GET /replicas")).items.filter((item) => item.remote === remote && item.role === role);
}

function inOrder(
  vms: readonly Replica[],
  route: Batch["route"],
  bodyOf: (vm: Replica) => BatchItem["body"],
): Call<void> {
  return {
    async send(report) {
      const items = vms.map((vm) => ({ uuid: vm.uuid, body: bodyOf(vm) }));
      const { result } = await call("POST /batches", { body: { route, items, ordered: true, resume: true } })
        .send(report);
      const failures: string[] = [];
      const warnings: string[] = [];
      for (const [index, { state, error, warning }] of (result as BatchResult).items.entries()) {
        if (state !== "completed") failures.push(`${vms[index]?.name}: ${error?.detail}`);
        else if (warning) warnings.push(`${vms[index]?.name}: ${warning}`);
      }
      if (failures.length === 0) return { result: undefined, warning: warnings.join("; ") };
      throw new Error(`${failures.length} of ${vms.length} failed. ${[...failures, ...warnings].join("; ")}`);
    },
  };
}
