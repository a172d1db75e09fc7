// SPDX-License-Identifier: GPL-2.0-or-later
import type { Hypervisor } from "../../../libvirt/hypervisor.ts";
import { ignoreNotFound } from "../../../libvirt/ignore_not_found.ts";
import type { HaStatus } from "../../../model/api.gen.ts";
import type { Problem } from "../../../setup/problems.ts";
import type { Systemd } from "../../../setup/systemd.ts";

/** What works against high availability on this host. Nothing if no VM has it. */
export async function haProblems(
  { vms, objection }: Pick<HaStatus, "objection"> & {
    readonly vms: readonly { readonly uuid: string; readonly name: string }[];
  },
  hypervisor: Pick<Hypervisor, "kept">,
  systemd: Pick<Systemd, "isEnabled"> | undefined,
): Promise<readonly Problem[]> {
  if (vms.length === 0) return [];
  const problems: Problem[] = [];
  if (objection !== undefined) {
    problems.push({ what: `This host cannot restart other hosts' VMs: ${objection}` });
  }
  if (await systemd?.isEnabled("libvirt-guests")) {
    problems.push({
      what: "libvirt-guests shuts down or saves the guests when this host shuts down. High availability " +
        "treats that as a deliberate stop, and leaves them off",
      // Stopping the service would shut the guests down now.
      todo: "systemctl disable libvirt-guests (without --now), and virtx host drain before each shutdown",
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
