// SPDX-License-Identifier: GPL-2.0-or-later
import type { Hypervisor } from "../../../libvirt/hypervisor.ts";
import { ignoreNotFound } from "../../../libvirt/ignore_not_found.ts";
import type { HaStatus } from "../../../model/api.gen.ts";
import { GUESTS_SERVICE, START_GUESTS_SERVICE } from "../../../setup/guests_unit.ts";
import type { Problem } from "../../../setup/problems.ts";
import type { Systemd } from "../../../setup/systemd.ts";

/** What works against high availability on this host. Nothing if no VM has it. */
export async function haProblems(
  { vms, objection }: Pick<HaStatus, "objection"> & {
    readonly vms: readonly { readonly uuid: string; readonly name: string }[];
  },
  hypervisor: Pick<Hypervisor, "kept">,
  systemd: Pick<Systemd, "isActive" | "isEnabled"> | undefined,
): Promise<readonly Problem[]> {
  if (vms.length === 0) return [];
  const problems: Problem[] = [];
  if (objection !== undefined) {
    problems.push({ what: `This host cannot restart other hosts' VMs: ${objection}` });
  }
  if (await systemd?.isEnabled("libvirt-guests") && !await systemd?.isActive(GUESTS_SERVICE)) {
    problems.push({
      what: "libvirt-guests shuts down or saves the guests when this host shuts down. High availability " +
        "treats that as a deliberate stop, and leaves them off",
      todo: START_GUESTS_SERVICE,
    });
  }
  for (const { uuid, name } of vms) {
    if (!(await hypervisor.kept(uuid).catch(ignoreNotFound))?.autostart) continue;
    problems.push({
      what: `VM "${name}" has high availability and libvirt's autostart. libvirt would start it with this ` +
        "host, even if it should be off or belongs to another host by then",
      todo: `virsh autostart --disable ${uuid}`,
    });
  }
  return problems;
}
