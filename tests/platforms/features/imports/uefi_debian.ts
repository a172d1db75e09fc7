// SPDX-License-Identifier: GPL-2.0-or-later
/** A Debian as its installer leaves it on UEFI: signed loaders, which only a boot entry names. */
import { must } from "../../../../scripts/command.ts";
import { cloudImage, KERNEL_PARAMETERS } from "../../../../scripts/guest/cloud_image.ts";
import { unpackedPackages } from "../../../../scripts/kernel_guest/image.ts";
import { ensurePackages, FRESH_ROOT_PACKAGES } from "../../../../scripts/packages.ts";
import { silentProgress } from "../../../../scripts/progress.ts";
import { IMAGE_CACHE } from "../../../lab/support/lab_daemon.ts";
import { bootEntry, efidisk } from "../../../support/imports/efidisk.ts";

const ESP = { guid: "7c1d2e3f-4a5b-4c6d-8e7f-901234567890", sectors: 65_536 };
const ROOT_OFFSET = 33 << 20;
const BY_ID = "/dev/disk/by-id/scsi-0QEMU_QEMU_HARDDISK_drive-scsi";

/** It runs once all of the fstab is mounted, and writes to the serial console. */
const REPORT = `[Unit]
Wants=network-online.target
After=network-online.target
[Service]
Type=oneshot
StandardOutput=file:/dev/kmsg
ExecStart=sh -c 'echo "<2>REPORT $$(cat /srv/note) $$(ls /sys/class/net | xargs) $$(cat /sys/kernel/security/lockdown) \\
  $$(ls /sys/class/tpm/tpm0 | grep pcr-) END"'`;

const MAKE_DISKS = `
  truncate -s 1060M system.raw
  qemu-img convert -n --target-is-zero --image-opts --target-image-opts \\
    "driver=raw,offset=1048576,file.driver=qcow2,file.file.filename=$IMAGE" \\
    driver=raw,offset=${ROOT_OFFSET},file.filename=system.raw
  echo "${BY_ID}0-part2 / ext4 defaults 0 0\n${BY_ID}1 /srv ext4 x-systemd.device-timeout=0 0 0" >fstab
  printf '[Match]\\nName=ens18\\n[Network]\\nAddress=%s/24\\n' "$ADDRESS" >network
  printf '%s\\n' "$REPORT" >report; : >empty; echo 0123456789abcdef0123456789abcdef >id
  debugfs -w -f - "system.raw?offset=${ROOT_OFFSET}" <<END
rm /etc/fstab
rm /etc/machine-id
write fstab /etc/fstab
write id /etc/machine-id
write empty /etc/cloud/cloud-init.disabled
write network /etc/systemd/network/lan.network
write report /etc/systemd/system/report.service
symlink /etc/systemd/system/multi-user.target.wants/report.service ../report.service
END
  mkdir -p EFI/debian srv
  cp "$TREE/usr/lib/shim/shimx64.efi.signed" EFI/debian/shimx64.efi
  cp "$TREE/usr/lib/grub/x86_64-efi-signed/grubx64.efi.signed" EFI/debian/grubx64.efi
  printf '%s\\n' 'search --file --set=root /vmlinuz' \\
    'linux /vmlinuz root=${BY_ID}0-part2 rw fsck.mode=skip ${KERNEL_PARAMETERS}' 'initrd /initrd.img' boot \\
    >EFI/debian/grub.cfg
  mformat -C -i esp -T ${ESP.sectors} -h 64 -s 32 ::; mcopy -s -i esp EFI ::
  printf 'label: gpt\\nstart=2048, size=${ESP.sectors}, type=uefi, uuid=${ESP.guid}\\nsize=1024M\\n' | sfdisk -q system.raw
  dd if=esp of=system.raw bs=1M seek=1 conv=notrunc,sparse
  echo data-disk >srv/note; mke2fs -q -t ext4 -d srv data.raw 8M`;

/** Writes system.raw, data.raw and efidisk.raw into a directory. The guest has this address on ens18. */
export async function installUefiDebian(directory: string, address: string): Promise<void> {
  await ensurePackages(silentProgress, [...FRESH_ROOT_PACKAGES, "fdisk", "mtools"]);
  const env = {
    IMAGE: await cloudImage(IMAGE_CACHE),
    TREE: await unpackedPackages(["shim-signed", "grub-efi-amd64-signed"]),
    ADDRESS: address,
    REPORT,
  };
  await must(["sh", "-ec", MAKE_DISKS], { cwd: directory, env, timeoutMs: 900_000 });
  const variables = bootEntry("\\EFI\\debian\\shimx64.efi", ESP);
  await Deno.writeFile(`${directory}/efidisk.raw`, await efidisk("OVMF_VARS_4M.ms.fd", variables));
}
