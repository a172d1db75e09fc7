// SPDX-License-Identifier: GPL-2.0-or-later
import type { Config } from "../daemon/settings.ts";
import { silentLogger } from "../diagnostics/log.ts";
import { usedDisks } from "../domain_xml/writable_disks.ts";
import { Hypervisor } from "../libvirt/hypervisor.ts";
import { VirtxError } from "../model/error.ts";
import { IMAGES_ROOT } from "../model/paths.ts";
import type { Libc } from "../posix/libc.ts";
import { LocalFiles } from "../posix/local_files.ts";
import { Tree } from "../posix/tree.ts";
import type { Problem } from "../setup/problems.ts";
import { BlockDevices } from "../storage/drivers/lun/block_devices.ts";
import { ImageReach } from "../storage/image_reach.ts";
import { type ContainedFilesOptions, requireContainedFiles } from "../vm/ownership/contained_files.ts";

/**
 * The VMs of this host that virtxd will not start. That libvirt is away is reported elsewhere.
 * @param allowedDevices patterns of the block devices that VMs may use on every host
 */
export async function startProblems(
  libc: Libc,
  { libvirtUri: uri, blockDevices }: Config,
  allowedDevices: readonly string[],
): Promise<readonly Problem[]> {
  try {
    await using hypervisor = await Hypervisor.open({ uri, log: silentLogger });
    const devices = new BlockDevices(libc, blockDevices);
    devices.allowed.follow(allowedDevices);
    const tree = new Tree(IMAGES_ROOT, new LocalFiles(libc));
    const reach = new ImageReach(tree, (path) => devices.allows(path));
    return await reachProblems({ hypervisor, reach });
  } catch (error) {
    if (error instanceof VirtxError && !error.isDefect) return [];
    throw error;
  }
}

/**
 * The VMs whose images lead to files of this host. Other tools make such VMs.
 */
export async function reachProblems(
  { hypervisor, reach }: ContainedFilesOptions & {
    readonly hypervisor: Pick<Hypervisor, "domains" | "definitions">;
  },
): Promise<readonly Problem[]> {
  const uuids = (await hypervisor.domains()).map(({ uuid }) => uuid);
  const { found } = await hypervisor.definitions(uuids, (xml) => xml);
  const problems: Problem[] = [];
  for (const [uuid, xml] of found) {
    try {
      const what = `virtxd will not start VM "${usedDisks(xml).name}" (${uuid})`;
      await requireContainedFiles({ hypervisor, reach }, { uuid, xml }, what);
    } catch (error) {
      if (!(error instanceof VirtxError) || error.isDefect) throw error;
      if (["conflict", "invalid"].includes(error.kind)) problems.push({ what: error.message });
    }
  }
  return problems;
}
