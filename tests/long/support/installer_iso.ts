// SPDX-License-Identifier: GPL-2.0-or-later
/** A bootable installer with Debian's general kernel, because the cloud kernel has no driver for SATA. */
import { must } from "../../../scripts/command.ts";
import { theOne } from "../../../scripts/guest/image.ts";
import { cached, hashOf } from "../../../scripts/guest/image_cache.ts";
import { buildInitramfs } from "../../../scripts/guest/initramfs.ts";
import { kernelTree } from "../../../scripts/kernel_guest/image.ts";
import { downloadPackages, ensureOnly } from "../../../scripts/packages.ts";
import { silentProgress } from "../../../scripts/progress.ts";
import { IMAGE_CACHE } from "../../lab/support/lab_daemon.ts";

const MODULES = ["ahci", "sr_mod", "isofs", "virtio_pci", "virtio_blk"];
const BOOT = "DEFAULT /linux initrd=/initrd quiet mitigations=off no_timer_check cryptomgr.notests nokaslr\n";

/** It takes lines from both consoles, and answers on both. What is no command comes back in base64. */
const INIT = `#!/bin/busybox sh
/bin/busybox mkdir -p /dev /proc /cd
/bin/busybox --install -s /bin
mount -t devtmpfs dev /dev
mount -t proc proc /proc
while read -r module; do insmod "/modules/$module"; done < /modules/order
until [ -b /dev/sr1 ]; do sleep 1; done
say() { echo "installer: $*." | tee /dev/tty1 > /dev/ttyS0; }
listen() {
  while IFS= read -r line; do
    case $line in
      german) loadkmap < /german && say "German keyboard" ;;
      mount) umount /cd; mount -t iso9660 -o ro /dev/sr1 /cd && say "CD 2 has $(ls /cd)" ;;
      install) cat /cd/system > /dev/vda && sync && say installed ;;
      *) say "got $(printf %s "$line" | base64 | tr -d '\\n')" ;;
    esac
  done < "$1"
}
listen /dev/tty1 &
listen /dev/ttyS0 &
echo 0 > /proc/sys/kernel/ctrl-alt-del
trap 'say Ctrl-Alt-Del' INT
say ready
while :; do wait; done
`;

/** Returns the path of the ISO, which is built once. */
export async function installerIso(): Promise<string> {
  const tree = await kernelTree("linux-image-amd64");
  return await cached(
    IMAGE_CACHE,
    `installer-${await hashOf([INIT, BOOT, ...MODULES])}.iso`,
    async (work) => {
      await ensureOnly(silentProgress, ["xorriso"]);
      const names = ["isolinux", "syslinux-common", "kbd", "console-data"];
      for (const file of await downloadPackages(() => Promise.resolve(names), work)) {
        await must(["dpkg-deb", "--extract", file, `${work}/packages`]);
      }
      const packaged = (pattern: string): Promise<string> =>
        theOne(`${work}/packages`, ["-type", "f", "-path", pattern]);
      await must(["mkdir", "files", "cd"], { cwd: work });
      await Deno.writeTextFile(`${work}/files/init`, INIT, { mode: 0o755 });
      const convert = [
        await packaged("*/bin/loadkeys"),
        "--bkeymap",
        await packaged("*/i386/*/de-latin1.kmap.gz"),
      ];
      await must(["sh", "-c", '"$@" > files/german', "sh", ...convert], { cwd: work });
      const contents = {
        "initrd": await buildInitramfs({
          busybox: await theOne(tree, ["-type", "f", "-path", "*/bin/busybox"]),
          modules: await theOne(tree, ["-type", "d", "-path", "*/lib/modules/*", "-prune"]),
          files: `${work}/files`,
          features: MODULES,
        }, work),
        "linux": await theOne(tree, ["-type", "f", "-name", "vmlinuz*"]),
        "isolinux.bin": await packaged("*/isolinux.bin"),
        "ldlinux.c32": await packaged("*/bios/ldlinux.c32"),
      };
      for (const [name, from] of Object.entries(contents)) await Deno.copyFile(from, `${work}/cd/${name}`);
      await Deno.writeTextFile(`${work}/cd/isolinux.cfg`, BOOT);
      const elTorito = ["-b", "isolinux.bin", "-no-emul-boot", "-boot-load-size", "4", "-boot-info-table"];
      await must(["xorriso", "-as", "mkisofs", ...elTorito, "-o", "installer.iso", "cd"], { cwd: work });
      return `${work}/installer.iso`;
    },
  );
}
