// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The executable's permissions and memory settings, as flags of Deno. They are the same in both of its forms.
 */
export const RUNTIME_FLAGS: readonly string[] = [
  // FFI could circumvent the other limits. They do not protect against the program itself, but against what
  // it could be tricked into. Single libraries cannot be allowed, because reading through a pointer needs the
  // full permission (denoland/deno#15511).
  "--no-prompt",
  "--allow-ffi",
  "--allow-net", // listens where the configuration says
  "--allow-read", // disks by path, the configuration wherever it is; /proc, /sys and /dev stay closed
  // nvram: UEFI variables that move to /vms; the sockets: libvirt is told to read its certificates again;
  // nodes: CHAP secrets for open-iscsi; sanlock is asked whether it has a watchdog; rules.d: udev is kept
  // from the volumes of guests; log: the logs of serial consoles are limited and removed
  "--allow-write=/vms,/run/virtxd,/var/lib/virtxd,/var/lib/libvirt/qemu/nvram,/var/log/libvirt/qemu," +
  "/run/virtxd-network,/var/lib/virtxd-network,/var/lib/libvirt/dnsmasq," +
  "/var/lib/libvirt/swtpm," + // TPM state of VMs that arrive or are restored
  "/etc/iscsi/nodes,/var/lib/iscsi/nodes,/run/sanlock/sanlock.sock,/run/udev/rules.d," +
  "/run/libvirt/libvirt-admin-sock",
  // systemctl: reboots a host that is drained; itself: lib/iscsi/probe_command.ts
  "--allow-run=/usr/bin/guestfish,/usr/bin/ipmitool,/usr/bin/qemu-img,/usr/sbin/dmsetup," +
  "/usr/sbin/iscsiadm,/usr/sbin/lvm,/usr/sbin/zfs," +
  "/usr/sbin/corosync-cmapctl,/usr/sbin/corosync-quorumtool,/usr/sbin/dlm_tool,/usr/sbin/gfs2_edit," +
  "/usr/sbin/fence_ipmilan,/usr/sbin/fence_redfish," + // gfs2_problems.ts
  "/usr/bin/virt-fw-vars,/usr/local/bin/virt-fw-vars," +
  "/usr/bin/gzip,/usr/bin/xz,/usr/bin/zstd,/usr/bin/bzip2,/usr/bin/lzop," +
  "/usr/sbin/sanlock,/usr/bin/qemu-io,/usr/bin/qemu-nbd,/usr/bin/ceph," +
  "/usr/bin/qemu-system-x86_64,/usr/bin/qemu-system-aarch64,/usr/libexec/qemu-kvm," + // mirror_probe.ts
  "/usr/local/bin/qemu-system-x86_64,/usr/local/bin/qemu-system-aarch64," + // and device_probe.ts
  "/usr/sbin/bridge,/usr/sbin/dnsmasq,/usr/sbin/ip,/usr/sbin/nft,/usr/sbin/sysctl," +
  "/usr/bin/firewall-cmd,/usr/bin/journalctl,/usr/bin/rclone,/usr/bin/restic,/usr/bin/ssh," +
  "/usr/bin/dd," + // write_probes.ts
  "/usr/bin/mount,/usr/bin/umount," + // NFS pools on a host without systemd
  "/usr/bin/systemctl,/proc/self/exe",
  "--unstable-net", // a listener with a new certificate takes over without a gap (SO_REUSEPORT)
  "--allow-env", // all of it, because finding a misspelt VIRTXD_ variable takes the list of all
  // V8 lets the young generation grow to 16 MiB before it collects garbage. With a quarter of it, the daemon
  // needs about 30 MB less, and a list of 1,000 VMs costs as much CPU as before (with an eighth it would cost
  // 40 % more). The daemon decides itself when the heap is compacted (lib/daemon/memory.ts), so V8's own
  // reducer would only repeat that. Sparkplug would keep 3 MiB of machine code for functions that seldom run;
  // those that run often are optimised without it.
  "--v8-flags=--max-semi-space-size=4,--expose-gc,--no-memory-reducer,--no-sparkplug",
];
