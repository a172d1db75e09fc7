// SPDX-License-Identifier: GPL-2.0-or-later
/** Fits the NICs of a backup to the networks of the site where it is restored. Pure. */
import { grantOf, type Segment } from "../../../../model/access/network_grant.ts";
import { isSameNetwork, movedNet } from "../../../../model/definition/moved_net.ts";
import { withNics } from "../../../../model/definition/without_nics.ts";
import type { FieldIssue } from "../../../../model/error.ts";
import { networkOf } from "../../../../model/network.ts";
import type { DefinitionVerdict, Net, Vmdef } from "../../../../model/vm.ts";
import type { RestorePlan } from "./plan.ts";

/**
 * A restored NIC on the network that the user has chosen. Fixed addresses only stay on their own network.
 * @param vlanid that of its VM
 */
export function reconnectedNet(net: Net, target: Segment, vlanid: number): Net {
  if (isSameNetwork(net, target)) return { ...net, ...target };
  const { ip: _ip, extra_ips: _extraIps, ...unaddressed } = net;
  return movedNet(unaddressed, target, vlanid);
}

/** How `--net from=` names the network of a NIC. */
export function networkName(net: Net): string {
  return networkOf(net) ?? net.name;
}

/** What keeps a NIC from its network on the host of a dry run. A missing bridge only fails the start. */
export function networkIssue(
  { obstacles, warnings }: Pick<DefinitionVerdict, "obstacles" | "warnings">,
  position: number,
): FieldIssue | undefined {
  const nic = `vmdef.nets[${position}]`;
  return obstacles.find(({ field }) => field === nic) ??
    warnings.find(({ field }) => field === `${nic}.name` || field === `${nic}.vlan`);
}

/**
 * For a restore in isolation: leaves out the NICs that the host cannot connect. libvirt would not start the
 * guest with them, even though their links are down.
 * @param verdictOn makes a dry run of the create
 */
export async function withoutMissingNetworks(
  plan: RestorePlan,
  verdictOn: (vmdef: Vmdef) => Promise<DefinitionVerdict>,
): Promise<RestorePlan> {
  const { vmdef, notes } = plan;
  if (vmdef.nets.length === 0) return plan;
  const verdict = await verdictOn(vmdef);
  const missing = vmdef.nets.filter((_, position) => networkIssue(verdict, position));
  if (missing.length === 0) return plan;
  const note = (net: Net): string =>
    `the NIC ${net.mac && `${net.mac} `}on ${grantOf(net)} is left out: this host cannot connect it there`;
  return {
    ...plan,
    vmdef: withNics(vmdef, vmdef.nets.filter((net) => !missing.includes(net))),
    notes: [...notes, ...missing.map(note)],
  };
}
