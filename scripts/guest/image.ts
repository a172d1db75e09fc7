// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";
import { must } from "../command.ts";
import type { Progress } from "../progress.ts";
import { downloadPackages, packageDependencies } from "../packages.ts";
import { buildDisk } from "./disk.ts";
import { cached, hashOf } from "./image_cache.ts";
import { buildInitramfs, FEATURES } from "./initramfs.ts";
import { SERVICE_FEATURES, servicePackages, withServices } from "./services.ts";

/** Debian's kernel for virtual machines; the package of this name only depends on the newest one. */
const KERNEL = "linux-image-cloud-amd64";

/** The sources that the image is made from; a change to any of them makes another image. */
const SOURCES = [
  "image.ts",
  "initramfs.ts",
  "disk.ts",
  "boot_code.ts",
  "rootfs/init",
  "rootfs/usr/bin/tell",
  "rootfs/etc/acpi/PWRF/00000080",
];

/**
 * The image of the lab's guest: it boots from its disk under BIOS and UEFI, within a few seconds even without
 * KVM, in 128 MiB of memory; what it says and understands is told in rootfs/init. Built once, from Debian's
 * packages, which are unpacked, not installed; then kept in a cache under a name that changes with these
 * sources.
 * @param cache directory for it
 * @param options hasServices: see services.ts. Such a guest needs 256 MiB
 * @returns the path of the qcow2 image
 */
export async function guestImage(
  cache: string,
  progress: Progress,
  { hasServices = false } = {},
): Promise<string> {
  const sources = [...SOURCES, ...hasServices ? ["services.ts", "services.sh"] : []].map((name) =>
    Deno.readTextFile(new URL(name, import.meta.url))
  );
  const name = `guest-${await hashOf(await Promise.all(sources))}.qcow2`;
  return await cached(cache, name, async (work) => {
    const packages = `${work}/packages`;
    await progress.step(
      "Guest image: download Debian's cloud kernel and busybox",
      () => unpack(packages, work, hasServices),
    );
    await progress.step("Guest image: build", () => build(packages, work, hasServices));
    return `${work}/image`;
  });
}

async function unpack(packages: string, work: string, hasServices: boolean): Promise<void> {
  const wanted = async () => [
    ...await kernelPackages(KERNEL),
    "busybox-static",
    "systemd-boot-efi",
    ...hasServices ? await servicePackages() : [],
  ];
  for (const file of await downloadPackages(wanted, work)) {
    await must(["dpkg-deb", "--extract", file, packages]);
  }
}

/**
 * The packages with the newest kernel's files, found from the one that only depends on them. From Linux 7 on
 * the modules have a package of their own.
 */
export async function kernelPackages(name: string): Promise<string[]> {
  const names = await packageDependencies(name);
  const parts = names.filter((other) => /^linux-(image|modules|binary|base)-\d/.test(other));
  return [...parts, ...(await Promise.all(parts.map(kernelPackages))).flat()];
}

async function build(packages: string, work: string, hasServices: boolean): Promise<void> {
  const [modules = "", kernel = "", busybox = ""] = await Promise.all([
    theOne(packages, ["-type", "d", "-path", "*/lib/modules/*", "-prune"]),
    theOne(packages, ["-type", "f", "-name", "vmlinuz*"]),
    theOne(packages, ["-type", "f", "-path", "*/bin/busybox"]),
  ]);
  const files = fileURLToPath(new URL("rootfs", import.meta.url));
  const parts = hasServices
    ? { files: await withServices(files, packages, work), features: [...FEATURES, ...SERVICE_FEATURES] }
    : { files };
  const initramfs = await buildInitramfs({ busybox, modules, ...parts }, work);
  const efiLoader = `${packages}/usr/lib/systemd/boot/efi/systemd-bootx64.efi`;
  await buildDisk({ kernel, initramfs, efiLoader }, work, `${work}/image`);
}

/** The only path that find(1) finds: from one release of Debian to the next, files move from / to /usr. */
export async function theOne(directory: string, criteria: readonly string[]): Promise<string> {
  const found = (await must(["find", directory, ...criteria, "-print"])).split("\n").filter((path) =>
    path !== ""
  );
  if (found.length === 1 && found[0] !== undefined) return found[0];
  throw new Error(
    `Debian's packages have ${found.length} files of this kind, not one: ${criteria.join(" ")}`,
  );
}
