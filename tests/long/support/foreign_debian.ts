// SPDX-License-Identifier: GPL-2.0-or-later
/** A Debian as it is installed on another hypervisor, and libguestfs for the lab host that imports it. */
import { must } from "../../../scripts/command.ts";
import { cloudImage } from "../../../scripts/guest/cloud_image.ts";
import { kernelTree } from "../../../scripts/kernel_guest/image.ts";
import type { LabHost } from "../../../scripts/lab/host.ts";
import { ensurePackages, FRESH_ROOT_PACKAGES } from "../../../scripts/packages.ts";
import { silentProgress } from "../../../scripts/progress.ts";
import { guestfsEnvironment } from "../../../scripts/test/guestfs.ts";
import { IMAGE_CACHE } from "../../lab/support/lab_daemon.ts";
import { TempDir } from "../../support/temp_dir.ts";

const TIMEOUT_MS = 15 * 60_000;

/** The cloud kernel lacks SATA and e1000e, so the image gets the ordinary one. */
const MAKE_DISK = `
  qemu-img convert -O raw "$IMAGE" "$DISK"
  fs="$DISK?offset=1048576"
  version=$(ls "$TREE/usr/lib/modules")
  modules=usr/lib/modules/$version
  ln -s "$TREE/usr/bin/kmod" modprobe
  mkdir -p more/conf more/$modules
  echo ROOT=/dev/sda1 > more/conf/param.conf
  cp "$TREE/$modules"/modules.* more/$modules
  ./modprobe -d "$TREE" -S $version -aD ahci e1000e ext4 sd_mod virtio_net virtio_pci virtio_scsi |
    grep -o 'kernel/.*\\.ko[.a-z]*' | xargs -I % install -D "$TREE/$modules/%" more/$modules/%
  (cd more && find . | "$TREE/usr/bin/busybox" cpio -o -H newc) > initrd
  truncate -s %512 initrd
  debugfs -R "cat /boot/$(debugfs -R 'ls -p /boot' "$fs" | grep -o 'initrd[^/]*')" "$fs" >> initrd
  printf '[Match]\\nName=%s\\n[Network]\\nAddress=%s/24\\n' "$NIC" "$ADDRESS" > network
  : > empty
  echo 0123456789abcdef0123456789abcdef > id
  echo '/dev/sda1 / ext4 defaults 0 0' > fstab
  debugfs -w -f - "$fs" <<END
rm /vmlinuz
rm /initrd.img
rm /etc/fstab
rm /etc/machine-id
write "$TREE/boot/vmlinuz-$version" vmlinuz
write initrd initrd.img
write fstab /etc/fstab
write id /etc/machine-id
write empty /etc/cloud/cloud-init.disabled
write network /etc/systemd/network/lan.network
END`;

/** Writes a raw disk whose guest has a static address on the NIC with this name, and no cloud-init. */
export async function installDebian(
  host: LabHost,
  path: string,
  nic: string,
  address: string,
): Promise<void> {
  await ensurePackages(silentProgress, FRESH_ROOT_PACKAGES);
  await using work = await TempDir.create("/var/tmp");
  const env = {
    IMAGE: await cloudImage(IMAGE_CACHE),
    TREE: await kernelTree("linux-image-amd64"),
    DISK: await host.path(path),
    NIC: nic,
    ADDRESS: address,
  };
  await must(["sh", "-ec", MAKE_DISK], { cwd: work.path, env, timeoutMs: TIMEOUT_MS });
}

/** A lab host has no package database to build the appliance from. Returns the daemon's environment. */
export async function installGuestfs(host: LabHost): Promise<Readonly<Record<string, string>>> {
  const path = "/var/tmp/appliance";
  await using work = await TempDir.create("/var/tmp");
  const script = `supermin --build --copy-kernel -f ext2 -o "$PWD/made" "$LIBGUESTFS_PATH/supermin.d"
    touch made/README.fixed; cp -r made "$0"`;
  await must([...await guestfsEnvironment(), "sh", "-ec", script, await host.path(path)], {
    cwd: work.path,
    timeoutMs: TIMEOUT_MS,
  });
  return { LIBGUESTFS_PATH: path, LIBGUESTFS_BACKEND_SETTINGS: "force_tcg" };
}
