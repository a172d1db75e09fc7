// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolFault } from "../../../model/storage/pool.ts";
import type { Libc } from "../../../posix/libc.ts";
import { delay } from "../../../std/delay.ts";
import { type BlockDevices, isLun } from "./block_devices.ts";

const BLOCK = "/sys/class/block";
/** How many devices are looked at without a pause for other work. */
const AT_ONCE = 16;

/** A LUN as a host sees it, or another block device that all hosts know. */
export interface LunView {
  /** Its world-wide name. */
  readonly name: string;
  /** A path that leads to it, if possible the one that is the same on all hosts. */
  readonly path: string;
  readonly sizeMiB: number;
  /** Why VMs do not get it here, or undefined if they may. */
  readonly refusal: string | undefined;
  /** Only of an iSCSI disk: why this host cannot use it now. The rest is then the last that is known. */
  readonly fault?: PoolFault | undefined;
}

/**
 * The LUNs of this host, allowed to VMs or not: whole disks with a world-wide name, each of them once,
 * however many paths lead to it. This only reads sysfs, since opening a device can hang.
 */
export async function listLuns(
  libc: Pick<Libc, "kernelNames" | "findKernelFile">,
  devices: BlockDevices,
): Promise<readonly LunView[]> {
  const luns = new Map<string, LunView>();
  // Multipath devices first: their LUNs should not be used through a single path.
  const isMapped = (name: string) => Number(name.startsWith("dm-"));
  const kernelNames = libc.kernelNames(BLOCK).toSorted((a, b) => isMapped(b) - isMapped(a));
  for (const [at, kernelName] of kernelNames.entries()) {
    if (at % AT_ONCE === AT_ONCE - 1) await delay(0);
    const path = `/dev/${kernelName.replaceAll("!", "/")}`;
    const name = devices.worldWideName(path);
    if (name === undefined || !isLun(name) || luns.has(name)) continue;
    const alias = libc.findKernelFile(`${BLOCK}/${kernelName}/dm/name`)?.trim();
    const lun = lunAt(devices, alias === undefined ? path : `/dev/mapper/${alias}`);
    if (lun !== undefined && lun.sizeMiB > 0) luns.set(name, lun);
  }
  return [...luns.values()];
}

/** What is at a path below /dev. Undefined if there is no device, or if other hosts cannot identify it. */
export function lunAt(devices: BlockDevices, path: string): LunView | undefined {
  const name = devices.worldWideName(path);
  const found = devices.find(path);
  if (name === undefined || found === undefined) return undefined;
  const common = [
    `wwn-0x${name}`,
    `dm-uuid-mpath-3${name}`,
    `nvme-eui.${name}`,
    `nvme-${name}`,
    `dm-uuid-${name}`,
  ]
    .map((link) => `/dev/disk/by-id/${link}`)
    .filter((link) => devices.worldWideName(link) === name)
    // udev may have given a link of a multipath device to one of its paths.
    .filter((link) =>
      !found.identity.startsWith("mpath-") || devices.find(link)?.identity === found.identity
    );
  const paths = [...common, path];
  const allowed = paths.find((each) => devices.allows(each));
  return { name, path: paths[0] ?? path, sizeMiB: found.sizeMiB, refusal: devices.refusal(allowed ?? path) };
}
