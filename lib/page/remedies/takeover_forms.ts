// SPDX-License-Identifier: GPL-2.0-or-later
/** Steps after the loss of a host. A slip could run a VM twice, so the user has to type a name. */
import type { Suggestion } from "../../model/remedies/suggestions.ts";
import { ask } from "../live/api.ts";
import { call } from "../live/calls.ts";
import { cluster } from "../live/store.ts";
import { showForm } from "../parts/form_dialog.tsx";
import { hostChoices } from "../parts/host_choices.ts";

export function register({ uuid = "", words }: Suggestion): void {
  const name = cluster.vmName(uuid);
  const own = cluster.vms.get(uuid)?.host;
  const options = hostChoices("Choose…");
  const named = words.includes("--host") && words[words.indexOf("--host") + 1];
  const [suggested = ""] = options.find(([host, hostName]) => named ? hostName === named : host === own) ??
    [];
  showForm({
    title: `Register ${name}`,
    action: "Register",
    confirmWith: name,
    initial: { host: suggested },
    fields: () => [{ key: "host", label: "Host", options, isRequired: true }],
    plan: ({ host }) => ({
      call: call("PUT /vms/{uuid}/register", { uuid, body: { host } }),
      words: ["vm", "register", uuid, "--host", cluster.hostName(host)],
      effects: [
        `${name} becomes a VM of ${cluster.hostName(host)}, with its recorded definition.`,
        own !== undefined && own !== host &&
        `It may still be running on ${cluster.hostName(own)}, and UEFI variables on that host stay there.`,
        "Make sure that it runs on no other host: if it runs twice, its disks are destroyed.",
      ],
      done: `${name} was registered.`,
    }),
  });
}

export async function breakLease(key: string): Promise<void> {
  const holder = (await ask("GET /leases")).items.find((lease) => lease.key === key)?.holder;
  if (holder === undefined) throw new Error(`No host holds lease ${key} any more.`);
  const hostisoff = holder.uuid ?? `${holder.id}`;
  const name = holder.uuid ? cluster.hostName(holder.uuid) : `host ${holder.id}`;
  showForm({
    title: `Is ${name} powered off?`,
    action: "Break the lease",
    confirmWith: name,
    plan: () => ({
      call: call("POST /leases/{name}/break", { name: key, body: { hostisoff } }),
      words: ["lease", "break", key, "--host-is-off", hostisoff],
      effects: [
        `All leases of ${name} become free. If a guest still runs there, its disks may be destroyed.`,
      ],
      done: "The lease is free.",
    }),
  });
}
