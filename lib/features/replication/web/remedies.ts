// SPDX-License-Identifier: GPL-2.0-or-later
import type { RemedyControls } from "../../../page/parts/remedy_control.ts";
import { form, rowButton, screen } from "../../../page/remedies/kinds.ts";
import { INVITE_REMOTE } from "./remotes.tsx";
import { REPLICATE_MATCHING } from "./replica_forms.tsx";
import type { Suggestion } from "../../../model/remedies/suggestions.ts";
import { call } from "../../../page/live/calls.ts";
import { cluster } from "../../../page/live/store.ts";
import { coverageChange } from "../../../page/objects/jobs.tsx";
import { showForm } from "../../../page/parts/form_dialog.tsx";

const REMOTES = "replication/remotes";
const REPLICAS = "replication/replicas";

export const REMEDIES: RemedyControls = {
  "remote confirm-down": rowButton("Confirm down", REMOTES, "Confirm down"),
  "remote invite": form(INVITE_REMOTE),
  "remote list": screen("Remotes", REMOTES),
  "remote update": rowButton("Edit remote", REMOTES, "Edit"),
  "remote update --remove-selector": rowButton("Remove selector", REMOTES, "Remove selector"),
  "replica delete": rowButton("End replication", REPLICAS, "End replication", "Delete"),
  "replica failback": rowButton("Fail back", REPLICAS, "Fail back"),
  "replica get": screen("Replicas", REPLICAS),
  "replica promote": rowButton("Promote", REPLICAS, "Promote"),
  "replica sync": rowButton("Sync", REPLICAS, "Sync"),
  "replica verify": rowButton("Verify replica", REPLICAS, "Verify"),
  "vm release": screen("Release under VMs at remotes", "replication/vms"),
  "vm replicate": rowButton("Replication settings", REPLICAS, "Edit"),
  "vm replicate --exclude": { label: "Leave it out", open: leaveOut },
  "vm switchover": rowButton("Switch over", REPLICAS, "Switch over"),
};

/** If the suggestion names no selector, the user has to enter it. */
async function leaveOut({ args }: Suggestion): Promise<void> {
  const valuesOf = (flag: string): string[] => args.filter((_, at) => args[at - 1] === flag);
  const [selector] = valuesOf("-l");
  const [remote] = valuesOf("--to");
  if (selector === undefined || remote === undefined) return await REPLICATE_MATCHING.run();
  const excluded = valuesOf("--exclude");
  const vm = excluded.at(-1) ?? "";
  const name = cluster.vms.get(vm)?.name ?? vm;
  showForm({
    title: `Do not replicate ${name}?`,
    action: "Leave it out",
    plan: () => {
      const { body } = coverageChange({ selector, exclude: excluded.join("\n") });
      const select = { selector: body.selector ?? {}, exclude: body.exclude };
      return {
        call: call("PUT /remotes/{name}", { name: remote, body: { select } }),
        words: args,
        effects: [`${remote} gets no replica of it, although it matches ${selector}.`],
        done: `${name} is left out.`,
      };
    },
  });
}
