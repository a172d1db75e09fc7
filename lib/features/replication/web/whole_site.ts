// SPDX-License-Identifier: GPL-2.0-or-later
/** Promotes or switches over all VMs that are replicated with one remote. */
import { age, counted } from "../../../cli/output/human.ts";
import type { Remote, Replica } from "../../../model/api.gen.ts";
import { inStartOrder } from "../../../model/definition/start_order.ts";
import { ask, messageOf } from "../../../page/live/api.ts";
import { type Call, call } from "../../../page/live/calls.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import { forEachConcurrently } from "../../../std/concurrently.ts";
import { delay } from "../../../std/delay.ts";
import { startRuleOfReplica } from "../client/replicas.ts";
import { FORCE, PROOF, WEAKER } from "./replica_forms.tsx";
import { keepingStopped, planSitePromotion } from "../client/site_promotion.ts";
import { groupedWarnings } from "../../../cli/output/grouped_warnings.ts";

/** A browser opens few connections to one host. */
const PARALLEL = 4;
const LOSSES_SHOWN = 10;
const KEEP_OPEN = "Keep this page open until the last one has begun.";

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
          (vm) =>
            call("POST /replicas/{uuid}/promote", {
              uuid: vm.uuid,
              body: { ...body, ...!start && keepingStopped(vm) },
            }),
        ),
        words: ["replica", "promote", ...own],
        effects: [
          `This starts ${counted(replicas.length, "VM")} here, in start order.`,
          !start && "Those that were stopped at the source are promoted, but stay off.",
          ...notes,
          `The data is up to ${age(oldest, Date.now())} old. Later writes and the earlier points are lost.`,
          incomplete > 0 && `It leaves out ${counted(incomplete, "replica")} without a complete copy.`,
          body.confirm && `A VM that still runs at ${remote} will run twice.`,
          ...lossesOf(replicas),
          KEEP_OPEN,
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
    initial: { force: false, weaker: false },
    fields: () => [FORCE, WEAKER],
    plan({ force, weaker }) {
      const body = { force: Number(force), allow_weaker_firewall: weaker || undefined };
      return {
        call: inOrder(vms, ({ uuid }) => call("POST /vms/{uuid}/switchover", { uuid, body })),
        words: [
          "vm",
          "switchover",
          ...vms.map(({ name }) => name),
          ...flags({ force, "allow-weaker-firewall": weaker, yes: true }),
        ],
        effects: [
          `This moves ${counted(vms.length, "VM")} to ${remote}, in start order.`,
          `Each guest ${force ? "is powered off" : "shuts down"} here first.`,
          ...lossesOf(vms),
          KEEP_OPEN,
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

/** As in the CLI, a VM waits for those before it and for their delays, but not for their success. */
function inOrder(vms: readonly Replica[], callOf: (vm: Replica) => Call): Call<void> {
  return {
    async send(report) {
      const failures: string[] = [];
      const warnings: string[] = [];
      let ended = 0;
      let clearAt = 0;
      for (const group of inStartOrder(vms, startRuleOfReplica)) {
        await delay(Math.max(0, clearAt - performance.now()));
        await forEachConcurrently(PARALLEL, group, async (vm) => {
          try {
            const { warning } = await callOf(vm).send(() => {});
            if (warning) warnings.push(`${vm.name}: ${warning}`);
            clearAt = Math.max(clearAt, performance.now() + startRuleOfReplica(vm).delayMs);
          } catch (error) {
            failures.push(messageOf(error));
          }
          report(`${++ended} of ${vms.length} done…`);
        });
      }
      if (failures.length === 0) return { result: undefined, warning: warnings.join("; ") };
      throw new Error(`${failures.length} of ${vms.length} failed. ${[...failures, ...warnings].join("; ")}`);
    },
  };
}
