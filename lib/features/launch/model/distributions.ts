// SPDX-License-Identifier: GPL-2.0-or-later
/** The built-in cloud images, for amd64. The checksums are read at each download: "latest" images change. */
export interface Distribution {
  /** FAMILY-VERSION, which also names the downloaded image. */
  readonly name: string;
  readonly title: string;
  /** The image's usual account. */
  readonly user: string;
  /** The default size of a VM's disk. It must hold the image. */
  readonly diskGiB: number;
  /** HOST/PATH of the directory with both files. */
  readonly directory: string;
  readonly imageFile: string;
  readonly checksumFile: string;
}

export const DEFAULT_DISK_GIB = 20;

/** The first of each family is its default. */
export const DISTRIBUTIONS: readonly Distribution[] = [
  debian("13", "trixie"),
  debian("12", "bookworm"),
  ubuntu("26.04", "resolute"),
  ubuntu("24.04", "noble"),
  fedora("44", "1.7"),
  almaLinux("10"),
  almaLinux("9"),
  rocky("10"),
  rocky("9"),
  openSuse("16.0"),
];

/** A mirror has one directory for each upstream host, as `wget --force-directories` makes them. */
export function urlOf({ directory }: Distribution, file: string, mirror: string | null): string {
  return `${mirror === null ? "https://" : mirror.replace(/\/*$/, "/")}${directory}/${file}`;
}

function debian(version: string, codename: string): Distribution {
  return {
    name: `debian-${version}`,
    title: `Debian ${version}`,
    user: "debian",
    diskGiB: DEFAULT_DISK_GIB,
    directory: `cloud.debian.org/images/cloud/${codename}/latest`,
    // The kernel of "genericcloud" lacks drivers for emulated hardware.
    imageFile: `debian-${version}-generic-amd64.qcow2`,
    checksumFile: "SHA512SUMS",
  };
}

function ubuntu(version: string, codename: string): Distribution {
  return {
    name: `ubuntu-${version}`,
    title: `Ubuntu ${version} LTS`,
    user: "ubuntu",
    diskGiB: DEFAULT_DISK_GIB,
    directory: `cloud-images.ubuntu.com/releases/${codename}/release`,
    imageFile: `ubuntu-${version}-server-cloudimg-amd64.img`,
    checksumFile: "SHA256SUMS",
  };
}

/** @param compose the release candidate that became the release */
function fedora(version: string, compose: string): Distribution {
  return {
    name: `fedora-${version}`,
    title: `Fedora ${version}`,
    user: "fedora",
    diskGiB: DEFAULT_DISK_GIB,
    // download.fedoraproject.org would redirect the checksum file to a third party's mirror.
    directory: `dl.fedoraproject.org/pub/fedora/linux/releases/${version}/Cloud/x86_64/images`,
    imageFile: `Fedora-Cloud-Base-Generic-${version}-${compose}.x86_64.qcow2`,
    checksumFile: `Fedora-Cloud-${version}-${compose}-x86_64-CHECKSUM`,
  };
}

function almaLinux(version: string): Distribution {
  return {
    name: `almalinux-${version}`,
    title: `AlmaLinux ${version}`,
    user: "almalinux",
    diskGiB: DEFAULT_DISK_GIB,
    directory: `repo.almalinux.org/almalinux/${version}/cloud/x86_64/images`,
    imageFile: `AlmaLinux-${version}-GenericCloud-latest.x86_64.qcow2`,
    checksumFile: "CHECKSUM",
  };
}

function rocky(version: string): Distribution {
  const imageFile = `Rocky-${version}-GenericCloud-Base.latest.x86_64.qcow2`;
  return {
    name: `rocky-${version}`,
    title: `Rocky Linux ${version}`,
    user: "rocky",
    diskGiB: DEFAULT_DISK_GIB,
    directory: `dl.rockylinux.org/pub/rocky/${version}/images/x86_64`,
    imageFile,
    checksumFile: `${imageFile}.CHECKSUM`,
  };
}

function openSuse(version: string): Distribution {
  const imageFile = `Leap-${version}-Minimal-VM.x86_64-Cloud.qcow2`;
  return {
    name: `opensuse-${version}`,
    title: `openSUSE Leap ${version}`,
    user: "opensuse",
    diskGiB: 32,
    directory: `download.opensuse.org/distribution/leap/${version}/appliances`,
    imageFile,
    checksumFile: `${imageFile}.sha256`,
  };
}
