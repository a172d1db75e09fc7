// SPDX-License-Identifier: GPL-2.0-or-later
import { QEMU_CONF } from "../../../scripts/lab/services.ts";
import type { KernelHosts } from "./kernel_hosts.ts";

/** What KernelHosts.boot needs for NFS. Each request of virtxd also costs time in the emulated server. */
export const NFS_HOSTS = { packages: ["nfs-kernel-server"], clockSlowdown: 3 };
/** Where the first host has the files that it serves as /vms. */
export const EXPORTED = "/srv/vms";
/** Longer than the 90 s of Linux, so that a slow host takes a VM over while its lock still lasts. */
export const LEASE_S = 120;
/** Starts the server's threads. After a restart, its grace period ends when both hosts are back. */
export const SERVE = `exportfs -o rw,no_root_squash,no_subtree_check,fsid=0 192.0.2.0/24:${EXPORTED}
rpc.nfsd --no-nfs-version 3 --lease-time ${LEASE_S} --grace-time 90 4`;

/** nfsdcld remembers the clients. Without that, they lose their locks when the server restarts. */
const SERVER = `modprobe nfsd; mount -t nfsd nfsd /proc/fs/nfsd
mkdir -p ${EXPORTED} /run/rpc_pipefs /var/lib/nfs/nfsdcld
mount -t rpc_pipefs pipes /run/rpc_pipefs; nfsdcld --pipefsdir=/run/rpc_pipefs
touch /var/lib/nfs/etab /etc/exports
mount -t tmpfs -o mode=755,size=4G vms ${EXPORTED}; mkdir ${EXPORTED}/ds
${SERVE}
rpc.mountd --no-nfs-version 3`;
/** The caches last for ten minutes instead of one, so that no step passes because the hosts are slow. */
const MOUNT = "umount /vms; mount -t nfs4 -o vers=4.2,hard,actimeo=600 192.0.2.1:/ /vms";

/**
 * Makes both hosts clients of the kernel's NFS server, which the first one runs, and starts their services.
 * libvirt has Debian's defaults: guests run as libvirt-qemu, and it changes the owners of their images.
 */
export async function startOnNfs(hosts: KernelHosts): Promise<void> {
  const both = [hosts.one, hosts.two];
  await hosts.startServices(QEMU_CONF.replace(/^(user|group|dynamic_ownership|remember_owner) .*$/gm, ""));
  await hosts.one.guest.must(SERVER);
  const now = Math.round(Date.now() / 1_000); // their slow clocks have started at different times
  await Promise.all(both.map(({ guest }) => guest.must(`date --set=@${now}; ${MOUNT}`)));
  await hosts.install();
  await Promise.all(both.map((host) => host.startDaemon()));
  await hosts.agreed();
}
