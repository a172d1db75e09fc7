// SPDX-License-Identifier: GPL-2.0-or-later
import { ifReadable } from "../domain_xml/xml/if_readable.ts";
import { isGuarded } from "../domain_xml/devices/leases.ts";
import { parseDomainXml } from "../domain_xml/parse.ts";
import type { Hypervisor } from "../libvirt/hypervisor.ts";
import type { Problem } from "../setup/problems.ts";
import { writtenDevices } from "../vm/ownership/registered_disks.ts";

/**
 * VMs with a LUN that libvirt starts with this host. Another host may have taken one over while this one was
 * off, and no lock keeps the two guests apart. libvirt cannot start a VM with leases then: virtxd does.
 */
export async function autostartProblems(
  hypervisor: Pick<Hypervisor, "domains" | "definitions" | "kept">,
): Promise<readonly Problem[]> {
  const uuids = (await hypervisor.domains()).filter(({ persistent }) => persistent).map(({ uuid }) => uuid);
  const { found } = await hypervisor.definitions(
    uuids,
    (xml) =>
      writtenDevices(xml).length === 0 || isGuarded(xml)
        ? undefined
        : ifReadable(() => parseDomainXml(xml).def.name) ?? "",
  );
  const problems: Problem[] = [];
  for (const [uuid, name] of found) {
    if (name === undefined || !(await hypervisor.kept(uuid)).autostart) continue;
    problems.push({
      what: `VM "${name}" has a LUN and starts with this host, even if another host runs it by then`,
      todo: `virsh autostart --disable ${uuid}`,
    });
  }
  return problems;
}
