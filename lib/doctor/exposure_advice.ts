// SPDX-License-Identifier: GPL-2.0-or-later
/** Asks libvirt, not the daemon, so that a new executable can name the exposed VMs before an upgrade. */
import { silentLogger } from "../diagnostics/log.ts";
import type { Exposure } from "../domain_xml/checks/exposure.ts";
import { shownName } from "../domain_xml/summary.ts";
import { readXml } from "../domain_xml/xml/read.ts";
import { exposuresOfVm } from "../host/exposed_vms.ts";
import { Hypervisor } from "../libvirt/hypervisor.ts";
import { ignoring } from "../model/error.ts";
import type { Problem } from "../setup/problems.ts";

/** One piece of advice for each defect and remedy, with all its VMs. @throws VirtxError if libvirt is down */
export async function exposureAdvice(uri: string): Promise<readonly Problem[]> {
  await using hypervisor = await Hypervisor.open({ uri, log: silentLogger });
  const uuids = (await hypervisor.domains()).map(({ uuid }) => uuid);
  const { found } = await hypervisor.definitions(uuids, (xml) => xml);
  const exposed: (Exposure & { readonly name: string })[] = [];
  for (const [uuid, xml] of found) {
    const exposures = await exposuresOfVm(hypervisor, { uuid, xml }).catch(ignoring("not_found")) ?? [];
    const name = exposures.length > 0 ? shownName(readXml(xml, "domain", "kept")) : "";
    exposed.push(...exposures.map((exposure) => ({ ...exposure, name })));
  }
  const groups = Map.groupBy(exposed, ({ defect, remedy }) => `${defect} ${remedy.text}`);
  return [...groups.values()].flatMap((group) =>
    group.slice(0, 1).map(({ defect, risk, remedy }) => {
      const names = group.map(({ name }) => JSON.stringify(name)).sort().join(", ");
      return {
        what: `The QEMU of ${
          group.length === 1 ? "VM" : "VMs"
        } ${names} has a defect: ${risk.text} (${defect})`,
        todo: `Once this version is installed, ${remedy.text}`,
      };
    })
  );
}
