// SPDX-License-Identifier: GPL-2.0-or-later
import { isNfs, type Mount } from "../posix/mounts.ts";

/** What happens because of an option of mount(8) or nfs(5). */
const HARM: readonly (readonly [option: RegExp, harm: string])[] = [
  [/^soft(err)?$/, "after a short failure of the server, writes of VMs are lost"],
  [/^nolock$|^local_lock=(all|posix)$/, "QEMU does not notice if another host uses the same disk"],
];

/** The same for NFS only. */
const NFS_HARM: typeof HARM = [
  [/^vers=[23]$/, "if a host loses its power, its VMs cannot start on another one until it is back"],
  [/^vers=4(\.0)?$/, "a change may be carried out twice if the server's answer is lost; use 4.1 or later"],
  [/^nocto$/, "after another host has changed a file, this one may read its old content"],
  [/^noac$/, "each write of a VM waits for the server, and each look at a file asks it"],
];

/** Options with which a file system harms VMs, each as a sentence. */
export function mountFlaws(mount: Mount): readonly string[] {
  const harms = isNfs(mount) ? [...HARM, ...NFS_HARM] : HARM;
  return mount.options.flatMap((option) => {
    const harm = harms.find(([harmful]) => harmful.test(option))?.[1];
    return harm === undefined ? [] : [`${mount.path} is mounted with the option ${option}: ${harm}`];
  });
}

/** With Ceph's default session_timeout, a dead client is evicted within 80 s. Guests survive 6 timeouts. */
export const CEPHFS_IO_TIMEOUT_S = 20;

export function isCephFs({ type }: Pick<Mount, "type">): boolean {
  return type === "ceph" || type === "fuse.ceph-fuse";
}

/** Why leases with this I/O timeout cannot hold on a mount, or undefined if they can. */
export function leaseTimingFlaw(
  mount: Mount | undefined,
  ioTimeoutS: number | undefined,
): string | undefined {
  if (!mount || !isCephFs(mount) || ioTimeoutS === undefined || ioTimeoutS >= CEPHFS_IO_TIMEOUT_S) {
    return undefined;
  }
  return `${mount.path} is CephFS, which stalls for up to 80 s when a host dies: with lease-io-timeout = ` +
    `${ioTimeoutS}, sanlock then kills the guests of healthy hosts. It must be at least ${CEPHFS_IO_TIMEOUT_S}`;
}
