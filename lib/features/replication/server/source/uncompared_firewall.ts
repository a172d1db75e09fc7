// SPDX-License-Identifier: GPL-2.0-or-later
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { mapped, type Settings } from "../../model/settings.ts";
import type { Site } from "../common/site.ts";
import { readSourceFacts, requireNoWeakening } from "../common/source_facts.ts";

/**
 * For a remote with 0.4, which compares no rules, ignores extra addresses, and drops the groups of each NIC
 * that it maps.
 * @param xml as it is sent
 * @returns warnings
 */
export async function checkUncomparedFirewall(
  { hooks }: Site,
  xml: string,
  { networks }: Settings,
  keepsFirewall: boolean,
): Promise<readonly string[]> {
  const { protection } = readSourceFacts(xml);
  const { def } = parseDomainXml(xml);
  const blocked = def.nets.flatMap(({ extra_ips = [] }) => extra_ips)
    .map((ip) => `the extra address ${ip} does not work at the remote until that is upgraded`);
  if (protection === undefined) return blocked;
  const nets = def.nets.flatMap((net) => {
    const name = mapped(networks, net.name);
    return name === undefined ? [] : [{ ...net, name, firewall: [] }];
  });
  const weakenings = await hooks.networks?.weakenings(protection, { ...def, nets }) ?? [];
  if (keepsFirewall) requireNoWeakening(weakenings);
  return [
    ...weakenings,
    ...blocked,
    "the remote cannot compare firewall rules until it is upgraded; check them there",
  ];
}
