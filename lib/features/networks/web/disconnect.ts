// SPDX-License-Identifier: GPL-2.0-or-later
import { ask } from "../../../page/live/api.ts";
import { call } from "../../../page/live/calls.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import type { Offer } from "../../../page/parts/list.tsx";
import { tell } from "../../../page/parts/overlays.tsx";
import { connectionsSummary, serviceText } from "../cli/connection_texts.ts";

const SHOWN = 10;

export const DISCONNECT: Offer = {
  label: "End blocked connections",
  may: "admin",
  async run() {
    const found = await ask("GET /blocked-connections", {});
    const lines = found.items.map((one) =>
      `${one.vm_name || one.vm}: ${serviceText(one)} from ${one.source} to ${one.destination} (${one.reason})`
    );
    showForm({
      title: "End the connections that the rules no longer allow?",
      action: "End connections",
      isDangerous: true,
      skipsDryRun: true,
      plan: () => ({
        call: call("DELETE /blocked-connections", {}),
        words: ["firewall", "disconnect"],
        effects: [`${connectionsSummary(found, true)}.`, ...new Set(lines).values().take(SHOWN)],
        done: "",
      }),
      after({ result }) {
        const missing = result.missing.map(({ name, reason }) => ` ${name} took no part: ${reason}.`).join(
          "",
        );
        tell(missing ? "bad" : "good", `${connectionsSummary(result, false)}.${missing}`);
      },
    });
  },
};
