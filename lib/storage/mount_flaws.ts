// SPDX-License-Identifier: GPL-2.0-or-later
import { isNfs, type Mount } from "../posix/mounts.ts";

const UNLOCKED = "QEMU does not notice if another host uses the same disk";

/** What happens because of an option of mount(8) or nfs(5). */
const HARM: readonly (readonly [option: RegExp, harm: string])[] = [
  [/^soft(err)?$/, "after a short failure of the server, writes of VMs are lost"],
  [/^nolock$|^local_lock=(all|posix)$/, UNLOCKED],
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
  const problems = mount.options.flatMap((option) => {
    const harm = harms.find(([harmful]) => harmful.test(option))?.[1];
    return harm === undefined ? [] : [`${mount.path} is mounted with the option ${option}: ${harm}`];
  });
  const locks = clusterLockProblem(mount);
  return locks === undefined ? problems : [...problems, locks];
}

/** Why the locks of a file system on a shared LUN stay on one host. Undefined if they do not. */
export function clusterLockProblem(mount: Mount): string | undefined {
  const { type, path, options } = mount;
  if (usesO2cb(mount)) {
    return `${path} is OCFS2 with the stack o2cb, whose locks stay on one host: ${UNLOCKED}`;
  }
  const isShared = type === "gfs2" || (type === "ocfs2" && options.some(isClusterStack));
  if (!isShared || !options.includes("localflocks")) return undefined;
  return `${path} is mounted with the option localflocks: ${UNLOCKED}`;
}

/** Whether a mount is OCFS2 with its own cluster stack, whose locks no mount option can repair. */
function usesO2cb({ type, options }: Mount): boolean {
  if (type !== "ocfs2") return false;
  const stack = options.find(isClusterStack);
  // Without a stack and a heartbeat, it was formatted for one host and cannot be shared at all.
  return stack === undefined ? !options.includes("heartbeat=none") : stack === "cluster_stack=o2cb";
}

/** What to do about the {@link mountFlaws} of a mount. */
export function mountRemedy(mount: Mount): string {
  const { path, source } = mount;
  if (usesO2cb(mount)) return 'move its files to GFS2, see "A cluster with only a SAN" in the manual';
  const line = isNfs(mount) ? `write "${source} ${path} nfs vers=4.2,hard 0 0"` : "remove the option";
  const remount =
    `${line} in /etc/fstab, move or stop the VMs of this host, and run umount ${path} && mount ${path}`;
  // The kernel adds localflocks by itself to a GFS2 without a lock manager.
  return mount.type === "gfs2"
    ? `${remount}. If it was formatted with lock_nolock, change that to lock_dlm with tunegfs2`
    : remount;
}

function isClusterStack(option: string): boolean {
  return option.startsWith("cluster_stack=");
}

/** With Ceph's default session_timeout, a dead client is evicted within 80 s. Guests survive 6 timeouts. */
export const CEPHFS_IO_TIMEOUT_S = 20;
/** What is allowed for a BMC to cut the power, and for another host to replay the journal. */
export const GFS2_RECOVERY_S = 30;
/** With corosync's default token and consensus times, and no delay of the fence. */
const GFS2_DEFAULT_STALL_S = 7 + GFS2_RECOVERY_S;
const SURVIVED_TIMEOUTS = 6;

function isCephFs({ type }: Pick<Mount, "type">): boolean {
  return type === "ceph" || type === "fuse.ceph-fuse";
}

/** Whether the other hosts cannot use a file system for a while after one has died. */
export function stallsWhenHostDies(mount: Pick<Mount, "type">): boolean {
  return isCephFs(mount) || mount.type === "gfs2";
}

/** The shortest I/O timeout with which leases outlast that stall. */
export function leastIoTimeoutS(mount: Mount, gfs2StallS: number = GFS2_DEFAULT_STALL_S): number {
  if (isCephFs(mount)) return CEPHFS_IO_TIMEOUT_S;
  return mount.type === "gfs2" ? Math.floor(gfs2StallS / SURVIVED_TIMEOUTS) + 1 : 0;
}

/** Why leases with this I/O timeout cannot hold on a mount, or undefined if they can. */
export function leaseTimingFlaw(
  mount: Mount | undefined,
  ioTimeoutS: number | undefined,
  gfs2StallS: number = GFS2_DEFAULT_STALL_S,
): string | undefined {
  if (!mount || ioTimeoutS === undefined) return undefined;
  const least = leastIoTimeoutS(mount, gfs2StallS);
  if (!(ioTimeoutS < least)) return undefined;
  const [name, stallS] = isCephFs(mount) ? ["CephFS", 80] : ["GFS2", gfs2StallS];
  return `${mount.path} is ${name}, which stalls for up to ${stallS} s when a host dies: with ` +
    `lease-io-timeout = ${ioTimeoutS}, sanlock then kills the guests of healthy hosts. It must be at least ${least}`;
}
