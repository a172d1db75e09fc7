// SPDX-License-Identifier: GPL-2.0-or-later
import type { Config } from "../daemon/settings.ts";
import { machineType } from "../domain_xml/build.ts";
import { parseCapabilities } from "../domain_xml/host/capabilities.ts";
import { parseDomainCapabilities } from "../domain_xml/host/domain_capabilities.ts";
import { platformNeedsInXml } from "../domain_xml/checks/needs.ts";
import { usedDisks } from "../domain_xml/writable_disks.ts";
import { whyNoModel } from "../host/cpu_support.ts";
import { domainTypeOf } from "../host/local_host.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import { Firmware } from "../model/enums.ts";
import { needText, parseNeed } from "../model/definition/needs.ts";
import type { Problem } from "../setup/problems.ts";

/** The VMs whose named CPU model this host lacks. */
export async function cpuProblems(
  hypervisor: Hypervisor,
  setting: Config["domainType"],
): Promise<readonly Problem[]> {
  const offered = parseCapabilities(await hypervisor.capabilities()), { arch } = offered.host;
  const domainType = domainTypeOf(hypervisor.driver, offered, setting);
  const machines = offered.guests.find((guest) => guest.arch === arch)?.machines;
  const kind = { arch, machine: machineType(arch, Firmware.bios, machines), virttype: domainType };
  const capabilities = parseDomainCapabilities(await hypervisor.domainCapabilities(kind));
  const uuids = (await hypervisor.domains()).map(({ uuid }) => uuid);
  const problems: Problem[] = [];
  for (const [uuid, xml] of (await hypervisor.definitions(uuids, (xml) => xml)).found) {
    const need = platformNeedsInXml(xml).find((need) => parseNeed(need).kind === "model");
    const why = need &&
      await whyNoModel({ hypervisor, arch, domainType, capabilities }, parseNeed(need).value);
    if (!why) continue;
    const vm = `VM "${usedDisks(xml).name}" (${uuid})`;
    problems.push({
      what: `virtxd will not start ${vm} here: it needs ${needText(need)}, but ${String(why)}`,
      todo: "change its CPU",
    });
  }
  return problems;
}
