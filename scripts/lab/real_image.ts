// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";
import { must } from "../command.ts";
import { cached, hashOf } from "../guest/image_cache.ts";
import { ROOT } from "../paths.ts";
import type { Progress } from "../progress.ts";

/** Real hosts alternate between Debian 12 and 13. */
const SUITES = ["bookworm", "trixie"] as const;
/**
 * Packages that hosts need and a minimal Debian lacks, although an ordinary one has them, and the NFS server.
 */
const PACKAGES = ["systemd-sysv", "dbus", "libpam-systemd", "openssh-server", "nfs-kernel-server"];
const FRESH_ROOT = `${ROOT}/scripts/fresh_root.sh`;
const REAL_ROOT = fileURLToPath(new URL("real_root.sh", import.meta.url));
/** Debian's ordinary kernel, which some packages bring along, has ext4 as a module. */
const EXT4_PREAMBLE = `mkdir -p /usr/share/initramfs-tools/modules.d
printf 'crc32c_generic\\next4\\n' >/usr/share/initramfs-tools/modules.d/root
`;
/** Debian has ZFS in contrib. */
const STORAGE_PREAMBLE = `sed -i 's/ main$/ main contrib/' /etc/apt/sources.list && apt-get update
${EXT4_PREAMBLE}`;
/** The size of the disk. The image only takes the space that is used. */
const DISK_SIZE = "8G";
/** Unpacking and configuring Debian's packages takes minutes. */
const TIMEOUT_MS = 60 * 60_000;

/** The files that a real host boots from. They are shared: a host writes to a copy of the disk. */
export interface RealImage {
  /** An ext4 file system without partitions, as a raw image. */
  readonly disk: string;
  readonly kernel: string;
  readonly initramfs: string;
  /** The SSH key that lets root in. */
  readonly key: string;
}

/** The manual's `apt-get install` line that begins with this package. */
export async function installLine(first: string = "libvirt", page: string = "install.md"): Promise<string> {
  const lines = (await Deno.readTextFile(`${ROOT}/lib/docs/${page}`)).split("\n");
  const line = lines.find((line) => line.startsWith(`apt-get install ${first}`));
  if (line === undefined) throw new Error(`${page} does not say how to install ${first}`);
  return line.replace(/ +#.*/, "");
}

/**
 * Returns the image of a real host: a Debian on which the manual's packages were installed. It is made once,
 * and kept under a name that changes with what it is made of.
 * @param index of the host in its lab
 * @param packages further ones
 */
export async function realImage(
  index: number,
  hasSanlock: boolean,
  progress: Progress,
  packages: readonly string[] = [],
): Promise<RealImage> {
  const suite = SUITES[index % SUITES.length] ?? SUITES[0];
  const leases = hasSanlock ? (await installLine("sanlock", "storage/leases.md")).split(" ").slice(2) : [];
  const install = [await installLine(), ...leases, ...packages].join(" ");
  return await debianImage(suite, install, progress, packages.length > 0 ? EXT4_PREAMBLE : "");
}

/** The image of a Debian 13 that also has the SELinux policy. The kernel's parameters turn that on. */
export async function labelledImage(progress: Progress): Promise<RealImage> {
  const selinux = "selinux-policy-default policycoreutils-python-utils";
  return await debianImage("trixie", `${await installLine()} ${selinux}`, progress);
}

/** The image of a Debian 13 with sanlock, GFS2, OCFS2 and ZFS. Compiling ZFS takes 15 CPU minutes. */
export async function storageImage(progress: Progress): Promise<RealImage> {
  const lines = await Promise.all([
    installLine("sanlock", "storage/leases.md"),
    installLine("corosync", "storage/san.md"),
    installLine("linux-headers", "storage/zfs.md"),
  ]);
  const packages = lines.flatMap((line) => line.split(" ").slice(2));
  // The kernel for clouds has no cluster file systems.
  const kernel = "linux-image-amd64 linux-image-cloud-amd64-";
  const install = `${await installLine()} ${packages.join(" ")} ocfs2-tools ${kernel}`;
  return await debianImage("trixie", install, progress, STORAGE_PREAMBLE);
}

/** @param preamble shell commands that run before anything is installed */
async function debianImage(
  suite: string,
  install: string,
  progress: Progress,
  preamble: string = "",
): Promise<RealImage> {
  const script = preamble + await Deno.readTextFile(REAL_ROOT);
  const sources = [await Deno.readTextFile(FRESH_ROOT), script];
  const name = `real-${await hashOf([...PACKAGES, DISK_SIZE, install, ...sources])}`;
  const directory = await cached(
    `${ROOT}/.lab/cache/${suite}`, // a lock each, so that both build at once
    name,
    (work) =>
      progress.step(`Image of real hosts: Debian ${suite} with libvirt, QEMU and Serf`, async () => {
        await build(suite, install, script, work);
        return `${work}/image`;
      }),
  );
  return imageIn(directory);
}

/** The files of the image in a directory. */
export function imageIn(directory: string): RealImage {
  return {
    disk: `${directory}/disk`,
    kernel: `${directory}/vmlinuz`,
    initramfs: `${directory}/initrd.img`,
    key: `${directory}/key`,
  };
}

async function build(suite: string, install: string, setup: string, work: string): Promise<void> {
  const image = `${work}/image`;
  const { disk, kernel, initramfs, key } = imageIn(image);
  await Deno.mkdir(image);
  await must(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "lab", "-f", key]);
  const script = [setup, "sh", install, await Deno.readTextFile(`${key}.pub`)];
  const options = ["--keep", "--packages", PACKAGES.join(" ")];
  // However this process ends, the script ends with it, and so do all processes that the script has started.
  const make = ["setpriv", "--pdeathsig", "KILL", FRESH_ROOT, ...options, suite, "sh", "-c", ...script];
  const said = await must(make, { env: { TMPDIR: work }, timeoutMs: TIMEOUT_MS });
  const root = /^ +Kept: (.*)$/m.exec(said)?.[1];
  if (root === undefined) throw new Error(`${FRESH_ROOT} does not say where the new root is`);
  await Deno.copyFile(`${root}/vmlinuz`, kernel);
  await Deno.copyFile(`${root}/initrd.img`, initramfs);
  await must(["mke2fs", "-q", "-t", "ext4", "-d", root, disk, DISK_SIZE], { timeoutMs: TIMEOUT_MS });
}
