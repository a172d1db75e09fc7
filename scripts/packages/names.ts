// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The Debian packages that a lab needs for the demo: libvirt without the package that makes it a service of
 * this machine, QEMU with its firmware, Serf, an SSH client, and the tools that create the lab and the
 * guest image. Recommended packages are not installed automatically, so the necessary ones are listed here.
 */
const LAB_PACKAGES = [
  "busybox",
  "curl",
  "dmidecode",
  "dnsmasq-base",
  "e2fsprogs",
  "iproute2",
  "iptables",
  "libvirt-clients",
  "libvirt-daemon",
  "libvirt-daemon-driver-qemu",
  "mtools",
  "nftables",
  "openssh-client",
  "openssl",
  "ovmf",
  "procps",
  "qemu-block-extra", // with libiscsi
  "qemu-system-x86",
  "qemu-utils",
  "sanlock",
  "seabios",
  "serf",
  "swtpm-tools",
  "syslinux",
  "syslinux-common",
  "tcc",
  "xz-utils",
  "zstd",
];

/**
 * What tests and other labs need beyond that: the tools of further features and faults, those that show a
 * terminal and a manual page, and systemd to check the unit. Each has the files through which unit and lab
 * tests use it, so that a run installs only what it needs.
 */
export const BEYOND_DEMO: Readonly<Record<string, readonly string[]>> = {
  "bindfs": ["tests/lab/mount_test.ts", "tests/lab/support/fuse_storage.ts"],
  "bzip2": ["tests/unit/storage/imports/images_test.ts"],
  "groff-base": ["tests/unit/cli/help/help_test.ts"],
  "iperf3": [],
  "ipmitool": ["tests/support/bmc.ts"],
  "jq": [],
  "libfaketime": ["scripts/lab/faults/clock.ts"],
  "lzop": ["tests/lab/support/foreign_archives.ts", "tests/unit/storage/imports/images_test.ts"],
  "openipmi": ["tests/support/bmc.ts"], // with ipmi_sim
  "python3-aiosmtpd": ["tests/support/smtp_server.ts"],
  "restic": [
    "scripts/lab/lab.ts",
    "lib/features/backups/server/targets.ts",
    "tests/unit/features/backups/server/restic_test.ts",
  ],
  "strace": [
    "tests/support/traced.ts",
    "tests/unit/api/history_scaling_test.ts",
    "tests/unit/api/scaling_test.ts",
  ],
  "systemd": ["scripts/lab/lab.ts", "tests/unit/setup/settings_test.ts"],
  "tcpdump": ["tests/lab/support/outside_traffic.ts", "tests/lab/tls_migration_test.ts"],
  "tgt": ["scripts/lab/iscsi_target.ts"],
  "tmux": ["tests/lab/support/lab_terminal.ts"],
  "xfsprogs": [],
};

/** Packages that Debian 13 and later versions have split off from QEMU's, or from essential ones. */
const SINCE_DEBIAN_13 = [
  "util-linux-extra", // pivot_root
  "virtiofsd",
];

/** Debian has packaged libvirt's drivers and plugins separately since libvirt 10.6. */
const SPLIT_LIBVIRT = [
  "libvirt-daemon-driver-network",
  "libvirt-daemon-driver-nwfilter",
  "libvirt-daemon-driver-secret",
  "libvirt-daemon-driver-storage",
  "libvirt-daemon-plugin-sanlock",
];
const UNSPLIT_LIBVIRT = ["libvirt-sanlock"];

/**
 * Returns the demo's packages by their names on a Debian system.
 * @param release the text of its os-release(5). One that is not known is taken for a new one.
 * @param libvirt the version of its libvirt packages, which backports make newer than the release's own
 */
export function demoPackages(release: string, libvirt?: string): readonly string[] {
  const version = /^VERSION_ID="?(\d+)/m.exec(release)?.[1]; // Debian unstable has none
  const isDebian12 = version !== undefined && Number(version) < 13;
  const isSplit = libvirt === undefined ? !isDebian12 : hasSplitPackages(libvirt);
  return [
    ...LAB_PACKAGES,
    ...isSplit ? SPLIT_LIBVIRT : UNSPLIT_LIBVIRT,
    ...isDebian12 ? [] : SINCE_DEBIAN_13,
  ];
}

/** Like {@link demoPackages}, with all that any lab or test needs. */
export function labPackages(release: string, libvirt?: string): readonly string[] {
  return [...demoPackages(release, libvirt), ...Object.keys(BEYOND_DEMO)];
}

function hasSplitPackages(libvirt: string): boolean {
  const [major = 0, minor = 0] = libvirt.replace(/^\d+:/, "").split(/\D/).map(Number);
  return major > 10 || (major === 10 && minor >= 6);
}
