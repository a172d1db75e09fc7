// SPDX-License-Identifier: GPL-2.0-or-later
import { isActive, type LocalDomain } from "../../../host/local_domains.ts";
import {
  installedAt,
  type QemuProcesses,
  runningQemu,
  versionAtStart,
} from "../../../libvirt/running_qemu.ts";
import type { OutdatedVm } from "../../../model/api.gen.ts";
import type { Libc } from "../../../posix/libc.ts";
import { byName } from "../../../std/by_name.ts";

/**
 * The VMs that were started before their emulator was installed. Comparing versions would miss most security
 * updates, which keep the version.
 */
export async function outdatedVms(
  domains: readonly LocalDomain[],
  hypervisor: QemuProcesses,
  libc: Pick<Libc, "readSlowAttribute">,
): Promise<readonly OutdatedVm[]> {
  const installed = new Map<string, Promise<number>>();
  const outdated: OutdatedVm[] = [];
  for (const { uuid, xml = "", summary } of domains.filter(isActive)) {
    const qemu = await runningQemu({ uuid, xml }, hypervisor, libc);
    if (qemu === undefined) continue;
    const { executable, started } = qemu;
    if (await installed.getOrInsertComputed(executable, installedAt) <= started) continue;
    outdated.push({ uuid, name: summary.name, started, qemu: await versionAtStart(qemu) });
  }
  return outdated.sort(byName);
}
