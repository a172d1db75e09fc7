// SPDX-License-Identifier: GPL-2.0-or-later
/** Cluster-wide forms and reports that only messages lead to. */
import { ask } from "../live/api.ts";
import { call } from "../live/calls.ts";
import { confirmed, dateText } from "../objects/common.tsx";
import { Facts } from "../parts/facts.tsx";
import { flags } from "../parts/flags.ts";
import { showForm, showReport } from "../parts/form_dialog.tsx";
import type { Offer } from "../parts/list.tsx";

export const SHARE_CA: Offer = confirmed("Share the CA", "among several hosts", {
  call: call("PUT /cluster/ca/holders", { body: { auto: true } }),
  words: ["ca", "set", "--auto"],
  effects: ["The cluster chooses the hosts that hold the CA's key, so that it survives the loss of one."],
  done: "The cluster now chooses the CA holders.",
});

export const REKEY: Offer = confirmed("Rotate the gossip key", "on all hosts", {
  call: call("POST /cluster/gossip-key", {}),
  words: ["cluster", "rekey"],
  effects: ["Hosts that were removed can no longer read the cluster's gossip. VMs keep running."],
  done: "All hosts use a new key.",
});

export const PRUNE_UPLOADS: Offer = confirmed("Delete uploads", "of your own", {
  may: "operator",
  isDangerous: true,
  call: call("DELETE /uploads", {}),
  words: ["image", "prune"],
  effects: ["Your unfinished and unused uploads are deleted. Images stay."],
  done: "Your uploads were deleted.",
});

export function rotateCa(now: boolean): void {
  showForm({
    title: "Rotate the cluster's CA?",
    action: "Rotate the CA",
    confirmWith: "rotate",
    plan: () => ({
      call: call("POST /cluster/recertification", { query: { now: now || undefined } }),
      words: ["cluster", "recertify", ...flags({ now })],
      effects: [
        `All hosts switch to a new CA${now ? " at once" : ""}. VMs keep running.`,
        "Browsers that trust the old CA, perhaps this one too, then have to trust the new one.",
        "Users of the CLI may have to log in again. Earlier backups of the cluster's keys no longer work.",
      ],
      done: "",
    }),
    after: ({ result: { fingerprint, signsFrom } }) =>
      showReport(
        "The new CA",
        <Facts
          facts={{ "Fingerprint": <code>{fingerprint}</code>, "In use from": !now && dateText(signsFrom) }}
        />,
      ),
  });
}

export async function showCa(): Promise<void> {
  const { holders, expires, backup } = await ask("GET /cluster/ca");
  const facts = {
    "Holders": holders.map(({ uuid, name, state }) => <p key={uuid}>{name}: {state}</p>),
    "Expires": dateText(expires),
    "Last backup": backup ? `${dateText(backup.made)}${backup.current ? "" : ", outdated"}` : "None",
  };
  showReport("CA status", <Facts facts={facts} />);
}

export async function showCpus(): Promise<void> {
  const { model, removed, hosts, skipped } = await ask("GET /placement/cpu");
  const facts = {
    "Common model": model || "None",
    "Without": removed.join(", "),
    "Hosts": hosts.map(({ name, model }) => <p key={name}>{name}: {model}</p>),
    "Not compared": skipped.join(", "),
  };
  showReport("Common CPU", <Facts facts={facts} />);
}
