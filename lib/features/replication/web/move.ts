// SPDX-License-Identifier: GPL-2.0-or-later
/** Moves VMs to a remote in one step, whether they have replicas there or not. */
import { networkOf } from "../../../model/network.ts";
import { batchCall } from "../../../page/actions/bulk_forms.tsx";
import { isOff, readVm } from "../../../page/actions/definitions.ts";
import { namesOf } from "../../../page/actions/requests.ts";
import { ask } from "../../../page/live/api.ts";
import { call } from "../../../page/live/calls.ts";
import { go } from "../../../page/live/location.ts";
import type { VmRow } from "../../../page/live/messages.ts";
import { vmWords } from "../../../page/parts/command_line.tsx";
import type { PairedServers } from "../../../page/parts/feature.ts";
import { flags } from "../../../page/parts/flags.ts";
import { showForm } from "../../../page/parts/form_dialog.tsx";
import type { Values } from "../../../page/parts/form_field.tsx";
import { mapPairs } from "../client/replicas.ts";
import { STOP, stopText, switchoverBody, switchoverFlags, WEAKER } from "./replica_forms.tsx";

/** The form has a field for each network of so many VMs. Those of further ones keep their names. */
const READ_MAX = 25;

export const PAIRED_SERVERS: PairedServers = { names, move };

/** The stored remotes, since the list with their states waits for those that are down. */
async function names(signal?: AbortSignal): Promise<readonly string[]> {
  const { items } = await ask("GET /objects/remotes", { ...signal && { signal } });
  return items.filter(({ spec }) => Object(spec).peer).map(({ name }) => name);
}

async function move(vms: readonly VmRow[], proposed?: string): Promise<void> {
  const [servers, { items }, read] = await Promise.all([
    names(),
    ask("GET /replicas"),
    Promise.all(vms.slice(0, READ_MAX).map(({ uuid }) => readVm(uuid))),
  ]);
  const chosen = new Set(vms.map(({ uuid }) => uuid));
  const replicas = items.filter(({ uuid }) => chosen.has(uuid));
  const networks = [...new Set(read.flatMap(({ def }) => def.nets).map((net) => networkOf(net) ?? net.name))];
  const only = vms.length === 1 ? vms[0] : undefined;
  const hasGuest = vms.some(({ uuid }) => !isOff(uuid));
  const subject = only?.name ?? "Each VM";
  showForm<Values, unknown>({
    title: `Move ${namesOf(vms)} to another server`,
    action: "Move",
    warnsOfLosses: true,
    initial: {
      remote: proposed ?? replicas[0]?.remote ?? servers[0] ?? "",
      stop: "",
      keepsReplica: replicas.length > 0,
      weaker: false,
      ...Object.fromEntries(networks.map((name) => [`net ${name}`, ""])),
    },
    fields: () => [
      { key: "remote", label: "Server", isHalf: hasGuest, options: servers.map((name) => [name, name]) },
      hasGuest && { ...STOP, isHalf: true },
      ...networks.map((name) => ({
        key: `net ${name}`,
        label: `Network for “${name}”`,
        placeholder: replicas.length > 0 ? "As for its replica" : name,
        hint: "The name of a network or a bridge on that server",
        isHalf: networks.length > 1,
      })),
      { key: "keepsReplica", label: "Keep a replica here, which can take over if that server dies" },
      { ...WEAKER, isAdvanced: true },
    ],
    plan(values) {
      const remote = String(values.remote);
      const how = { stop: String(values.stop), weaker: values.weaker === true, final: !values.keepsReplica };
      const mapped = networks.filter((name) => values[`net ${name}`]).map((
        name,
      ) => [name, values[`net ${name}`]]);
      // A map replaces that of the replica.
      const map = mapped.length > 0
        ? { ...only && replicas[0]?.networks, ...Object.fromEntries(mapped) }
        : undefined;
      const body = { ...switchoverBody(how), remote, networks: map };
      return {
        call: only
          ? call("POST /vms/{uuid}/switchover", { uuid: only.uuid, body })
          : batchCall(vms, "POST /vms/{uuid}/switchover", body, { done: `moved to ${remote}`, parallel: 1 }),
        words: [
          "vm",
          "switchover",
          ...vmWords(vms),
          ...flags({ to: remote, net: mapPairs(map ?? {}) }),
          ...switchoverFlags(how),
        ],
        effects: [
          replicas.length < vms.length &&
          `The disks are first copied to ${remote}${hasGuest ? ", while the guest keeps running" : ""}.`,
          hasGuest
            ? `${subject} ${stopText(how.stop)} here, and ${
              how.stop === "suspend" ? "goes on" : "starts"
            } there with all of its data.`
            : `${subject} moves with all of its data, and stays off.`,
          how.final ? "The disks here then go to the trash." : "The disks here then become its replica.",
        ],
        done: only ? `${only.name} is now on ${remote}.` : "",
      };
    },
    after() {
      if (only && location.pathname.includes(only.uuid)) go("/ui/vms");
    },
  });
}
