// SPDX-License-Identifier: GPL-2.0-or-later
/** Checks managed networks and their NICs as the files describe them. */
import { ifAnswered } from "../../../client/optional.ts";
import { VirtxError } from "../../../model/error.ts";
import { didYouMean } from "../../../model/suggest.ts";
import { managedNic } from "../../../host/nics.ts";
import { type Network, NetworkSettingsSchema } from "../schema/networks.ts";
import { planAddresses, type WantedNic } from "./address_transfer.ts";
import { isAwaited, type Planned, type Refuse, type Site } from "../../../cli/apply/kind.ts";
import { fixedIndex } from "../model/addresses.ts";
import { clash, contradiction, withDefaults } from "../model/settings.ts";

/** @param flawed the declared objects that have no step */
export async function checkNetworks(
  steps: readonly Planned[],
  flawed: ReadonlySet<string>,
  site: Site,
  refuse: Refuse,
): Promise<void> {
  // A token for certain hosts cannot list these, nor declare any.
  const [today, groups] = await Promise.all([
    ifAnswered(site.cluster.call("GET /networks")),
    ifAnswered(site.cluster.call("GET /firewalls")),
  ]);
  const networks = desiredNetworks(steps, today?.items ?? [], refuse);
  const vms = steps.filter(({ kind }) => kind === "vm");
  const nics = vms.flatMap((step): WantedNic[] => {
    const def = step.vm?.def;
    return (def?.nets ?? []).flatMap(({ ip }, at) => {
      const nic = def && managedNic(def, at);
      // On a network that assigns no addresses, one for cloud-init is the guest's own business.
      const isFixed = ip || networks.get(nic?.network ?? "")?.subnet;
      if (!nic) return [];
      const first = { ...nic, ip: isFixed ? nic.ip : undefined, step, field: `nets[${at}]` };
      const extras = (nic.extra_ips ?? []).filter((ip) => ip !== first.ip);
      return [first, ...extras.map((ip) => ({ ...first, ip, firewall: [] }))];
    });
  });
  for (const [name, own] of Map.groupBy(nics, ({ network }) => network)) {
    const owners = new Map<string, WantedNic>();
    for (const nic of own) {
      const first = nic.ip ? owners.getOrInsert(nic.ip, nic) : nic;
      if (first !== nic) {
        refuse(nic.step, nic.field, `has the address ${nic.ip}, and so has ${first.step.name}`);
      }
    }
    const network = networks.get(name);
    if (network?.subnet) await planAddresses({ network, nics: own, vms, flawed, site, refuse });
  }

  const groupNames = groups?.items.map(({ name }) => name) ?? [];
  for (const { step, field, network: name, ip, firewall } of nics) {
    const named = [["network", name], ...firewall.map((group) => ["firewall", group])];
    // The cluster judges the others.
    if (!step.vm?.inherited.has(field) && !named.some((id) => isAwaited(site, id.join("/")))) continue;
    for (const [kind = "", wanted = ""] of named) {
      const existing = kind === "network" ? [...networks.keys()] : groupNames;
      const id = `${kind}/${wanted}`;
      if (existing.includes(wanted) || site.planned.has(id) || flawed.has(id) || !today || !groups) continue;
      const known = [...existing, ...steps.filter((one) => one.kind === kind).map((one) => one.name)];
      refuse(
        step,
        field,
        `needs ${id}, which neither the files nor the cluster have${didYouMean(wanted, known)}`,
      );
    }
    const network = networks.get(name);
    const why = ip && network && addressProblem(network, ip);
    if (why) refuse(step, field, why);
  }
}

/** The networks after the run, as far as they are valid. One that leaves its subnet open has none. */
function desiredNetworks(
  steps: readonly Planned[],
  today: readonly Network[],
  refuse: Refuse,
): ReadonlyMap<string, Network> {
  const networks = new Map(today.map((network) => [network.name, network]));
  const added: Network[] = [];
  for (const step of steps.filter(({ kind, wanted }) => kind === "network" && wanted)) {
    const { data } = NetworkSettingsSchema.partial().safeParse(step.wanted);
    const now = step.action === "create" ? undefined : networks.get(step.name);
    if (data === undefined) continue; // its dry run says why
    const network = withDefaults(step.name, { ...now, ...data });
    if (contradiction(network, now)) continue;
    const chosen = now ? network : { ...network, id: -added.length, subnet: data.subnet ?? "" };
    networks.set(step.name, chosen);
    if (now) continue;
    const why = clash(chosen, added);
    if (why) refuse(step, "", why);
    added.push(chosen);
  }
  return networks;
}

function addressProblem(network: Network, ip: string): string | undefined {
  if (network.driver === "overlay" && !network.subnet) {
    return `has a fixed address, so the file of network "${network.name}" must name its subnet`;
  }
  try {
    fixedIndex(network, ip);
  } catch (error) {
    if (!(error instanceof VirtxError)) throw error;
    return error.message;
  }
}
