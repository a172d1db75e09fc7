// SPDX-License-Identifier: GPL-2.0-or-later
/** Distributions that share package names. Ubuntu has Debian's, and Fedora those of RHEL. */
export type Family = "debian" | "rhel" | "suse";

const INSTALL: Readonly<Record<Family, string>> = {
  debian: "apt-get install",
  rhel: "dnf install",
  suse: "zypper install",
};

/** The packages whose names differ from those of Debian on amd64. */
const PACKAGES: Readonly<Record<string, Partial<Record<Family, string>>>> = {
  "dlm-controld": { rhel: "dlm", suse: "libdlm" },
  "dnsmasq-base": { rhel: "dnsmasq", suse: "dnsmasq" },
  "guestfish": { rhel: "libguestfs", suse: "libguestfs" },
  "iproute2": { rhel: "iproute" },
  "libvirt-daemon-system": { rhel: "libvirt-daemon-kvm", suse: "libvirt-daemon-qemu libvirt-daemon-proxy" },
  "libvirt-sanlock": { rhel: "libvirt-lock-sanlock", suse: "libvirt-lock-sanlock" },
  "nfs-common": { rhel: "nfs-utils", suse: "nfs-client" },
  "open-iscsi": { rhel: "iscsi-initiator-utils" },
  "openssh-client": { rhel: "openssh-clients", suse: "openssh-clients" },
  "qemu-block-extra": { rhel: "libiscsi", suse: "qemu-block-iscsi" },
  "qemu-block-rbd": { debian: "qemu-block-extra", rhel: "qemu-kvm-block-rbd" },
  "qemu-utils": { rhel: "qemu-img", suse: "qemu-tools" },
  "xz-utils": { rhel: "xz", suse: "xz" },
  ...Deno.build.arch === "aarch64"
    ? {
      "ovmf": { debian: "qemu-efi-aarch64", rhel: "edk2-aarch64", suse: "qemu-uefi-aarch64" },
      "qemu-system-x86": { debian: "qemu-system-arm", rhel: "qemu-kvm", suse: "qemu-arm" },
    }
    : {
      "ovmf": { rhel: "edk2-ovmf", suse: "qemu-ovmf-x86_64" },
      "qemu-system-x86": { rhel: "qemu-kvm", suse: "qemu-x86" },
    },
};

/** The family by ID and ID_LIKE of os-release(5). An unknown distribution gets Debian's advice. */
export function distributionFamily(osRelease: string = readOsRelease()): Family {
  const ids = osRelease.match(/^ID(_LIKE)?=.*/gm)?.join(" ") ?? "";
  return /\b(rhel|fedora|centos)\b/.test(ids)
    ? "rhel"
    : /\b((open)?suse|sles)\b/.test(ids)
    ? "suse"
    : "debian";
}

/** The command that installs packages on this host. @param packages their names in Debian */
export function installCommand(packages: readonly string[], family: Family = distributionFamily()): string {
  return [INSTALL[family], ...packages.map((name) => PACKAGES[name]?.[family] ?? name)].join(" ");
}

/** The command that starts libvirt. RHEL and SUSE default to its modular daemons. */
export function startLibvirtCommand(family: Family = distributionFamily()): string {
  return `systemctl start ${
    family === "debian" ? "libvirtd" : "virt{qemu,network,nodedev,secret,storage}d.socket"
  }`;
}

export const SERF_GO_PACKAGE = "github.com/hashicorp/serf/cmd/serf@v0.10.1";

/** How to get HashiCorp's Serf. On RPM distributions "serf" can be Apache's HTTP library. */
export function serfAdvice(family: Family = distributionFamily()): string {
  return family === "debian"
    ? installCommand(["serf"], family)
    : `GOBIN=/usr/bin go install ${SERF_GO_PACKAGE}; or install a virtxd .rpm that was built with Go`;
}

function readOsRelease(): string {
  try {
    return Deno.readTextFileSync("/etc/os-release");
  } catch {
    return ""; // only advice depends on it
  }
}
