// SPDX-License-Identifier: GPL-2.0-or-later
import { basename } from "node:path/posix";
import { fileURLToPath } from "node:url";
import { must } from "../command.ts";
import { kernelPackages, theOne } from "../guest/image.ts";
import { cached, hashOf } from "../guest/image_cache.ts";
import { buildInitramfs } from "../guest/initramfs.ts";
import { downloadPackages, packagesToAdd } from "../packages.ts";
import { ROOT } from "../paths.ts";

/** Debian's ordinary kernel. The one for clouds lacks 9p and most of SCSI. */
const KERNEL = "linux-image-amd64";
/** What the guest needs before it has its root file system. */
const FEATURES = ["virtio_pci", "virtio_net", "virtio_rng", "9pnet_virtio", "9p", "overlay"];
const CACHE = `${ROOT}/.lab/cache`;
const TIMEOUT_MS = 30 * 60_000;

/** The files that a kernel guest boots from. */
export interface KernelImage {
  readonly kernel: string;
  readonly initramfs: string;
  /** A directory tree with all modules of the kernel, and with modprobe. */
  readonly tree: string;
}

/** Returns Debian's kernel, unpacked and not installed, and an initramfs for it. Both are made once. */
export async function kernelImage(): Promise<KernelImage> {
  const tree = await kernelTree(KERNEL);
  const files = fileURLToPath(new URL("rootfs", import.meta.url));
  const modules = await modulesIn(tree);
  const sources = [basename(modules), ...FEATURES, await Deno.readTextFile(`${files}/init`)];
  const initramfs = await cached(
    CACHE,
    `initramfs-${await hashOf(sources)}`,
    (work) =>
      buildInitramfs({ busybox: `${tree}/usr/bin/busybox`, modules, files, features: FEATURES }, work),
  );
  return { kernel: await theOne(tree, ["-type", "f", "-name", "vmlinuz*"]), initramfs, tree };
}

/**
 * Returns a directory tree with Debian packages and their dependencies, as far as this machine lacks them. As
 * an upper layer over the machine's root it makes their programs work. Their installation scripts do not run.
 */
export async function unpackedPackages(names: readonly string[]): Promise<string> {
  const name = `packages-${await hashOf(names)}`;
  return await cached(CACHE, name, (work) => unpack(() => packagesToAdd(names), work));
}

/** Returns a directory tree with one of Debian's kernels and its modules. */
export async function kernelTree(name: string): Promise<string> {
  return await cached(CACHE, name, async (work) => {
    const tree = await unpack(async () => [...await kernelPackages(name), "busybox-static", "kmod"], work);
    await Deno.symlink(`${tree}/usr/bin/kmod`, `${work}/depmod`); // kmod acts by the name that it is called by
    await must([`${work}/depmod`, "--basedir", tree, basename(await modulesIn(tree))], {
      timeoutMs: TIMEOUT_MS,
    });
    return tree;
  });
}

function modulesIn(tree: string): Promise<string> {
  return theOne(tree, ["-type", "d", "-path", "*/usr/lib/modules/*", "-prune"]);
}

async function unpack(names: () => Promise<readonly string[]>, work: string): Promise<string> {
  const tree = `${work}/tree`;
  // Debian 12's packages have files in /bin and /lib. As directories, they would hide the machine's links.
  for (const directory of ["bin", "sbin", "lib"]) {
    await Deno.mkdir(`${tree}/usr/${directory}`, { recursive: true });
    await Deno.symlink(`usr/${directory}`, `${tree}/${directory}`);
  }
  const extract = 'dpkg-deb --fsys-tarfile "$0" | tar --extract --keep-directory-symlink --directory "$1"';
  for (const file of await downloadPackages(names, work)) {
    await must(["bash", "-o", "pipefail", "-c", extract, file, tree], { timeoutMs: TIMEOUT_MS });
  }
  return tree;
}
