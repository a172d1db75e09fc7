// SPDX-License-Identifier: GPL-2.0-or-later
import { type Fields, idOf, type Planned, type Refuse, type Site } from "../../../cli/apply/kind.ts";
import { ignoring, VirtxError } from "../../../model/error.ts";
import { networkOf } from "../../../model/network.ts";
import { listenersOverlap } from "../model/forwards.ts";
import { namedPeer } from "../schema/rule_terms.ts";
import { ListenerSchema } from "../schema/networks.ts";

const LISTS = {
  "network": "GET /networks",
  "address-set": "GET /address-sets",
  "firewall": "GET /firewalls",
  "port-forward": "GET /port-forwards",
} as const;
const PEER_KINDS = { network: "network", group: "firewall", set: "address-set" } as const;

/** Checks what networks, groups, sets and forwards name of each other, as they will be after `apply`. */
export async function checkReferences(
  steps: readonly Planned[],
  flawed: ReadonlySet<string>,
  site: Site,
  refuse: Refuse,
): Promise<void> {
  const own = new Map(
    steps.filter(({ kind, action }) => kind in LISTS && action !== "none").map((step) => [idOf(step), step]),
  );
  const objects = new Map<string, Fields>();
  const hidden: string[] = [];
  const prunes = own.values().some(({ action }) => action === "delete");
  for (const [kind, route] of Object.entries(LISTS)) {
    const listing = await site.cluster.call(route).catch(ignoring("not_found", "unimplemented")).catch(
      (error) => {
        // A private team sees no address sets, but may add forwards. What is hidden may need what is pruned.
        if (!(error instanceof VirtxError) || error.kind !== "denied" || prunes) throw error;
        hidden.push(`${kind}/`);
      },
    );
    for (const item of listing?.items ?? []) objects.set(`${kind}/${item.name}`, { ...item });
  }
  for (const [id, { wanted }] of own) {
    if (wanted) objects.set(id, wanted);
    else objects.delete(id);
  }
  for (const [id, fields] of objects) {
    for (const named of flawed.has(id) ? [] : referencesOf(fields)) {
      if (hidden.some((kind) => named.startsWith(kind))) continue;
      const why = !flawed.has(named) && whyUnfit(id, named, objects.get(named));
      const user = own.get(id);
      const used = own.get(named);
      if (why && user) refuse(user, "", `needs ${named}, which ${why}`);
      else if (why && used) refuse(used, "", `${id} needs it, but it ${why}`);
      // A missing set would make a deny rule block everything.
      else if (user && used?.kind === "address-set") user.after.push(used);
    }
  }

  const forwards = [...own.values()].flatMap((step) => {
    const { data } = ListenerSchema.safeParse({ listen: "", ...step.wanted });
    return data ? [{ step, listener: data }] : [];
  });
  for (const [at, { step, listener }] of forwards.entries()) {
    const rival = forwards.slice(0, at).find((other) => listenersOverlap(other.listener, listener));
    if (rival) refuse(step, "ports", `overlap those of ${idOf(rival.step)}`);
    const { vm, network, mac } = step.wanted ?? {};
    const def = site.planned.get(`vm/${vm}`)?.vm?.def;
    if (def && !def.nets.some((net) => networkOf(net) === network)) {
      refuse(step, "vm", `has no NIC on network "${network}"`);
    } else if (def && mac && !def.nets.some((net) => net.mac === mac && networkOf(net) === network)) {
      refuse(step, "mac", `is not that of a NIC of ${vm} on network "${network}"`);
    }
  }
}

function referencesOf({ rules, deny, firewall, network }: Fields): ReadonlySet<string> {
  const peers = [rules, deny].flat().flatMap((rule) => namedPeer(String(Object(rule).remote)) ?? []);
  return new Set([
    ...peers.flatMap(({ kind, name }) => kind === "tag" ? [] : `${PEER_KINDS[kind]}/${name}`),
    ...firewall ? [`firewall/${firewall}`] : [],
    ...network ? [`network/${network}`] : [],
  ]);
}

function whyUnfit(user: string, named: string, found: Fields | undefined): string | false {
  if (!found) return "would not exist";
  if (user.startsWith("port-forward/")) return !found.nat && "would have no NAT";
  return named.startsWith("network/") && found.driver !== "overlay" && !found.subnet && "has no subnet";
}
