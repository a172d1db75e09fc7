// SPDX-License-Identifier: GPL-2.0-or-later
/** The image of an emulated arm64 host. It is made without running an arm64 program. */
import { fileURLToPath } from "node:url";
import { must } from "../command.ts";
import { cached, hashOf } from "../guest/image_cache.ts";
import { ensureOnly } from "../packages.ts";
import { ROOT } from "../paths.ts";
import type { Progress } from "../progress.ts";
import { imageIn, type RealImage } from "./real_image.ts";
import { unpackDebian } from "./unpacked_debian.ts";

const ARM_ROOT = fileURLToPath(new URL("arm_root.sh", import.meta.url));
const TIMEOUT_MS = 30 * 60_000;

const PACKAGES = [
  ...["base-files", "base-passwd", "bash", "coreutils", "dash", "diffutils", "dpkg", "findutils", "grep"],
  ...["gzip", "hostname", "libc-bin", "mawk", "mount", "sed", "tar", "util-linux"],
  ...["dbus", "iproute2", "kmod", "openssh-server", "procps", "systemd-sysv", "udev"],
  ...["libvirt-daemon-system", "libvirt-clients", "qemu-system-arm", "qemu-efi-aarch64", "qemu-utils"],
  ...["dmidecode", "dnsmasq-base", "ipxe-qemu", "nftables", "swtpm-tools"],
  ...["busybox-static", "systemd-boot-efi"],
];

/** Returns the image of a Debian 13 for arm64. Its /root/guest.qcow2 has a small Linux, see arm_root.sh. */
export async function armImage(progress: Progress): Promise<RealImage> {
  const name = `real-${await hashOf([...PACKAGES, await Deno.readTextFile(ARM_ROOT)])}`;
  const directory = await cached(`${ROOT}/.lab/cache/arm64`, name, async (work) => {
    await ensureOnly(progress, ["cpio", "kmod", "mtools", "systemd"]);
    await progress.step("Image of real hosts: Debian 13 for arm64", () => build(work));
    return `${work}/image`;
  });
  return imageIn(directory);
}

async function build(work: string): Promise<void> {
  const root = `${work}/root`;
  const image = `${work}/image`;
  const scratch = `${work}/scratch`;
  const { disk, key } = imageIn(image);
  for (const directory of [root, image, scratch]) await Deno.mkdir(directory);
  const wanted = { arch: "arm64", packages: PACKAGES, kernel: "linux-image-cloud-arm64" };
  await unpackDebian(wanted, root, `${work}/apt`);
  await must(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "lab", "-f", key]);
  await must(["sh", ARM_ROOT, root, image, scratch], { timeoutMs: TIMEOUT_MS });
  await must(["mke2fs", "-q", "-t", "ext4", "-d", root, disk, "8G"], { timeoutMs: TIMEOUT_MS });
}
