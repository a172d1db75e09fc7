// SPDX-License-Identifier: GPL-2.0-or-later
import type { PoolWarning } from "../model/storage/pool.ts";
import type { Libc } from "../posix/libc.ts";

/** With a longer lease time, the VMs of a lost host stay down for longer than they need to. */
const ADVISED_LEASE_S = 20;
/** Where the kernel takes a unique id from, in its order (its "NFSv4 client identifier" page). */
const UNIQUE_ID_FILES = [
  "/sys/fs/nfs/net/nfs_client/identifier",
  "/sys/module/nfs/parameters/nfs4_unique_id",
];

/** What tells this host from other clients of an NFSv4 server: its unique id if it has one, or its name. */
export function nfsClientName(libc: Pick<Libc, "findKernelFile">): string {
  const read = (path: string) => libc.findKernelFile(path)?.trim() ?? "";
  const unique = UNIQUE_ID_FILES.map(read).find((id) => id !== "" && id !== "(null)");
  return unique === undefined ? `host name ${read("/proc/sys/kernel/hostname")}` : `nfs4_unique_id ${unique}`;
}

/**
 * Warns a host if others have the same {@link nfsClientName}. The server then takes each for a restart of the
 * other, and drops its locks and open files (RFC 8881 §2.4).
 * @param others the names of those hosts
 */
export function sameClientWarnings(path: string, client: string, others: string): readonly PoolWarning[] {
  if (others === "") return [];
  const message =
    `the NFS server of ${path} may take this host for ${others}, which has the same ${client}: ` +
    'then the VMs of both get I/O errors; give each host its own "options nfs nfs4_unique_id=…" in ' +
    "/etc/modprobe.d/nfs.conf, and reboot it";
  return [{ code: "same_client", message }];
}

/** Warns if the lease time of an NFS server is long. @param seconds undefined if it is unknown */
export function leaseWarnings(path: string, seconds: number | undefined): readonly PoolWarning[] {
  if (seconds === undefined || seconds <= ADVISED_LEASE_S) return [];
  const message = `the NFS server of ${path} keeps the locks of a lost host for ${seconds} s, and its VMs ` +
    `cannot start elsewhere before; set its lease time to ${ADVISED_LEASE_S} s or less (on Linux: lease-time ` +
    "and grace-time below [nfsd] in /etc/nfs.conf)";
  return [{ code: "long_lease", message }];
}
