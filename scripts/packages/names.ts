// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The Debian packages that virtxd's tests and its lab need: libvirt without the package that makes it a
 * service of this machine, QEMU with its firmware, Serf, an iSCSI target, the tools that create the lab and
 * the guest image, those that show a terminal and a manual page, and systemd to check the unit. Recommended
 * packages are not installed automatically, so the necessary ones are listed here.
 */
const LAB_PACKAGES = [
  "bindfs",
  "busybox",
  "bzip2",
  "curl",
  "dmidecode",
  "dnsmasq-base",
  "e2fsprogs",
  "groff-base",
  "iperf3",
  "ipmitool",
  "iproute2",
  "iptables",
  "libfaketime",
  "libvirt-clients",
  "libvirt-daemon",
  "libvirt-daemon-driver-qemu",
  "lzop",
  "mtools",
  "nftables",
  "openipmi", // with ipmi_sim
  "openssl",
  "ovmf",
  "procps",
  "python3-aiosmtpd",
  "qemu-block-extra", // with libiscsi
  "qemu-system-x86",
  "qemu-utils",
  "restic",
  "sanlock",
  "seabios",
  "serf",
  "strace",
  "swtpm-tools",
  "syslinux",
  "syslinux-common",
  "systemd",
  "tcc",
  "tcpdump",
  "tgt",
  "tmux",
  "xfsprogs",
  "xz-utils",
  "zstd",
];

/** Packages that Debian 13 and later versions have split off from those above, or from essential ones. */
const SPLIT_OFF = [
  "libvirt-daemon-driver-network",
  "libvirt-daemon-driver-nwfilter",
  "libvirt-daemon-driver-secret",
  "libvirt-daemon-driver-storage",
  "libvirt-daemon-plugin-sanlock",
  "util-linux-extra", // pivot_root
  "virtiofsd",
];

/** Packages that have another name since Debian 13. */
const RENAMED = ["libvirt-sanlock"];

/**
 * Returns the packages by their names in a release of Debian.
 * @param release the text of its os-release(5). One that is not known is taken for a new one.
 */
export function labPackages(release: string): readonly string[] {
  const version = /^VERSION_ID="?(\d+)/m.exec(release)?.[1]; // Debian unstable has none
  return [...LAB_PACKAGES, ...(version !== undefined && Number(version) < 13 ? RENAMED : SPLIT_OFF)];
}
