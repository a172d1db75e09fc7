// SPDX-License-Identifier: GPL-2.0-or-later
import { amount, counted, percent } from "../../cli/output/human.ts";
import type { BatchResult, Rebalancing } from "../../model/api.gen.ts";
import { batchFor, DEFAULT_REBALANCING } from "../../model/cluster/capacity.ts";
import { ApiError, ask } from "../live/api.ts";
import { call, type Preview } from "../live/calls.ts";
import { cluster } from "../live/store.ts";
import { changed, countIn } from "../objects/values.ts";
import { flags } from "../parts/flags.ts";
import { showForm } from "../parts/form_dialog.tsx";
import type { Offer } from "../parts/list.tsx";

const LIMITS = { moves: `${DEFAULT_REBALANCING.moves}`, gain: `${DEFAULT_REBALANCING.gain * 100}` };

export const REBALANCE: Offer = {
  label: "Rebalance",
  may: "admin",
  run: () =>
    showForm({
      title: "Rebalance the cluster",
      action: "Migrate VMs",
      initial: LIMITS,
      fields: () => [
        { key: "moves", label: "Maximum migrations", isHalf: true, isRequired: true },
        {
          key: "gain",
          label: "Minimum gain (%)",
          hint: "The drop in a host's load that justifies a migration",
          isHalf: true,
          isRequired: true,
        },
      ],
      plan(values) {
        const body = { moves: countIn(values, "moves"), gain: (countIn(values, "gain") ?? 0) / 100 };
        const preview = async (signal: AbortSignal): Promise<Preview<unknown>> =>
          previewOf(await ask("POST /placement/rebalancing", { body, signal }));
        return {
          call: { preview },
          words: ["cluster", "rebalance", ...flags({ ...changed(LIMITS, values), apply: true })],
          effects: [
            "VMs migrate one at a time, to fix broken rules and even out the load. You can close this tab.",
          ],
          done: "The rebalancing has finished.",
        };
      },
    }),
};

/** Sends the very moves that it shows. */
function previewOf({ moves, before, after }: Rebalancing): Preview<unknown> {
  if (moves.length === 0) {
    const step = `No migrations are needed. The highest load of a host is ${percent(before, 1)}`;
    return { steps: [step], warnings: [], send: () => Promise.resolve({ result: undefined }) };
  }
  const steps = moves.map(({ name, source, target, live, sent, gain }) =>
    `Migrate ${name} from ${cluster.hostName(source)} to ${cluster.hostName(target)} ` +
    `(${live ? `${amount(sent)} live` : "it is off"}): ${gain}`
  );
  return {
    steps: [...steps, `The highest load of a host goes from ${percent(before, 1)} to ${percent(after, 1)}`],
    warnings: [],
    async send(report) {
      const sent = await call("POST /batches", { body: batchFor(moves) }).send(report);
      const { items } = sent.result as BatchResult;
      const failed = items.findIndex(({ error }) => error);
      if (failed < 0) return sent;
      throw new ApiError(`It stopped after ${counted(failed, "migration")}. ${items[failed]?.error?.detail}`);
    },
  };
}
