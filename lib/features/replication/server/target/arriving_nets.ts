// SPDX-License-Identifier: GPL-2.0-or-later
/** The NICs that a replica gets as a VM of this cluster. */
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { isKeptNet } from "../../../../model/definition/kept.ts";
import { NetType } from "../../../../model/enums.ts";
import { networkOf, type Weakening } from "../../../../model/network.ts";
import type { Net, Vmdef } from "../../../../model/vm.ts";
import { type Departure, type Past, wasOmitted } from "../../model/departure.ts";
import {
  entryFor,
  type KnownNetworks,
  mappedNet,
  resolveEntry,
  unmovedNet,
} from "../../model/network_map.ts";
import type { Settings } from "../../model/settings.ts";
import type { Site } from "../common/site.ts";
import { readSourceFacts } from "../common/source_facts.ts";

export async function arrivingNets(
  site: Site,
  vm: string,
  sent: Vmdef,
  map: Settings["networks"],
  past: Past,
): Promise<{ readonly nets: readonly Net[]; readonly warnings: readonly string[] }> {
  const nets: Net[] = [];
  const warnings: string[] = [];
  let known: KnownNetworks | undefined;
  const { nets: formerNets = [], macvtaps = [] } = past.departure ?? {};
  // Only this cluster's own record can give a VM a device of the host.
  const canReturn = (net: Net): boolean =>
    macvtaps.some(({ mac, device }) => mac === net.mac && site.monitor.hasInterface(device));
  const lostText = ({ mac, name }: Net): string =>
    `NIC ${mac} cannot return to ${name}; restore that with virsh`;
  for (const net of sent.nets) {
    const entry = entryFor(map, net, sent.nets);
    if (entry === undefined) {
      const former = formerNets.filter(isKeptNet).find(({ mac }) => mac === net.mac);
      if (former && canReturn(former)) nets.push(former);
      else if (isKeptNet(net)) warnings.push(`the NIC on ${net.name} is left out; --net maps it`);
      else {
        nets.push(unmovedNet(net, past));
        if (former) warnings.push(lostText(former));
      }
      continue;
    }
    known ??= await knownNetworks(site);
    const { ip, extra_ips, ...moved } = mappedNet(net, resolveEntry(entry, net, known), sent.vlanid, past);
    const isUsable = ip !== undefined && await canHaveAddress(site, vm, sent, { ...moved, ip });
    const extras: string[] = [];
    for (const extra of extra_ips ?? []) {
      if (await canHaveAddress(site, vm, sent, { ...moved, extra_ips: [extra] })) extras.push(extra);
    }
    nets.push({ ...moved, ...isUsable && { ip }, ...extras.length > 0 && { extra_ips: extras } });
    const lostExtras = (extra_ips ?? net.extra_ips ?? []).filter((extra) => !extras.includes(extra));
    for (const lost of [!isUsable && (ip ?? net.ip), ...lostExtras].filter(Boolean)) {
      warnings.push(
        `NIC ${net.mac} cannot have its fixed address ${lost} on ${networkOf(moved) ?? moved.name}`,
      );
    }
  }
  for (const [position, former] of formerNets.entries()) {
    const isSent = sent.nets.some(({ id, mac }) => id === former.id || mac === former.mac);
    if (isSent || !isKeptNet(former) || !wasOmitted(past, former)) continue;
    if (canReturn(former)) nets.splice(position, 0, former);
    else warnings.push(lostText(former));
  }
  return { nets, warnings };
}

/** How the firewall of a VM would be weaker here. @param xml as its source has sent it */
export async function firewallLosses(
  site: Site,
  vm: string,
  xml: string,
  map: Settings["networks"],
  departure: Departure | undefined,
): Promise<readonly Weakening[]> {
  const { protection, omitted } = readSourceFacts(xml);
  const { def } = parseDomainXml(xml);
  if (!def.nets.some(networkOf)) return [];
  if (protection === undefined) {
    const text = "its firewall may be weaker: the source has not sent its rules";
    return [{ text, macs: def.nets.map(({ mac }) => mac) }];
  }
  const { nets } = await arrivingNets(site, vm, def, map, { departure, omitted });
  return await site.hooks.networks?.weakenings(protection, { ...def, nets }) ?? [];
}

async function knownNetworks({ apiPorts, hypervisor, monitor }: Site): Promise<KnownNetworks> {
  const managed = await apiPorts.networkSetup?.names() ?? [];
  const active = managed.length > 0 ? await hypervisor.activeNetworks() : [];
  return {
    managed,
    has: ({ name, nettype }) => nettype === NetType.bridge ? monitor.hasBridge(name) : active.includes(name),
  };
}

async function canHaveAddress({ hooks }: Site, vm: string, def: Vmdef, net: Net): Promise<boolean> {
  return (await hooks.networks?.obstacles(vm, {
    ...def,
    cloud_init: undefined,
    nets: [{ ...net, firewall: [] }],
  }))?.length === 0;
}
