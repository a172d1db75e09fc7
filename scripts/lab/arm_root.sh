#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
# Makes the image of an arm64 host from unpacked packages, and a disk with a small Linux for its guests. This machine
# cannot run the packages' own scripts, so their work is done here.
#
#     arm_root.sh ROOT IMAGE WORK      IMAGE has key.pub, and gets vmlinuz and initrd.img; WORK is an empty directory
set -eu
root=$1 image=$2 work=$3
cd "$root"
kernel=$(ls usr/lib/modules)

cp usr/share/base-passwd/passwd.master etc/passwd
cp usr/share/base-passwd/group.master etc/group
printf '%s:/usr/sbin/nologin\n' 'libvirt-qemu:*:64055:64055::/var/lib/libvirt' 'tss:*:900:900::/' \
  'dnsmasq:*:901:65534::/' 'sshd:*:904:65534::/run/sshd' >>etc/passwd
printf '%s\n' 'libvirt-qemu:*:64055:' 'kvm:*:902:libvirt-qemu' 'libvirt:*:903:' 'tss:*:900:' >>etc/group
ln -sf mawk usr/bin/awk
rm -rf var/run var/lock
ln -s ../run var/run
ln -s ../run/lock var/lock
install -d -o 64055 -g 64055 var/lib/libvirt/qemu
install -d -o 900 -g 900 var/lib/swtpm-localca
mkdir -p usr/local/bin
printf 'passwd: files\ngroup: files\nhosts: files\n' >etc/nsswitch.conf
: >etc/pam.d/common-session
: >etc/machine-id
depmod -b . "$kernel"

install -D -m 600 "$image/key.pub" root/.ssh/authorized_keys
printf 'UsePAM no\nSubsystem sftp /usr/lib/openssh/sftp-server\n' >etc/ssh/sshd_config
ssh-keygen -q -t ed25519 -N '' -C lab -f etc/ssh/ssh_host_ed25519_key

export SYSTEMCTL_SKIP_SYSV=1
systemctl --quiet --root . enable ssh systemd-networkd systemd-network-generator libvirtd.socket virtlogd.socket
systemctl --quiet --root . mask systemd-firstboot ldconfig systemd-hwdb-update

# Writes an initramfs whose init loads the driver of the disk, and then runs the script on standard input.
initramfs() {
  rm -rf "$work/tree"
  mkdir -p "$work/tree/dev" "$work/tree/bin" "$work/tree/new"
  cp usr/bin/busybox "$work/tree/"
  xz -dc "usr/lib/modules/$kernel/kernel/drivers/block/virtio_blk.ko.xz" >"$work/tree/virtio_blk.ko"
  {
    printf '#!/busybox sh\n/busybox --install -s /bin\nmount -t devtmpfs dev /dev\ninsmod /virtio_blk.ko\n'
    cat
  } >"$work/tree/init"
  chmod 755 "$work/tree/init"
  (cd "$work/tree" && find . | cpio --quiet --create --format=newc) >"$1"
}

cp "boot/vmlinuz-$kernel" "$image/vmlinuz"
initramfs "$image/initrd.img" <<'END'
mount -t ext4 /dev/vda /new
exec switch_root /new /sbin/init
END

# The guest keeps writing a line to its second disk, see tests/stock/support/counting_guest.ts. Nothing signs its boot
# loader, so Secure Boot refuses it.
initramfs "$work/initrd" <<'END'
mount -t proc proc /new
read -r boot </new/sys/kernel/random/boot_id
count=0
while :; do
  count=$((count + 1))
  echo "$count $boot $(uname -m)" | dd of=/dev/vdb conv=sync,fsync 2>/dev/null
  sleep 1
done
END
echo 'timeout 0' >"$work/loader.conf"
printf 'linux /linux\ninitrd /initrd\noptions %s\n' \
  'console=ttyAMA0 quiet mitigations=off cryptomgr.notests nokaslr init_on_alloc=0' >"$work/guest.conf"
export MTOOLS_SKIP_CHECK=1
disk=$work/guest.raw
mformat -C -i "$disk" -T 131072 -h 64 -s 32 -c 16 ::
mmd -i "$disk" ::/EFI ::/EFI/BOOT ::/loader ::/loader/entries
mcopy -i "$disk" usr/lib/systemd/boot/efi/systemd-bootaa64.efi ::/EFI/BOOT/BOOTAA64.EFI
mcopy -i "$disk" "$image/vmlinuz" ::/linux
mcopy -i "$disk" "$work/initrd" ::/initrd
mcopy -i "$disk" "$work/loader.conf" ::/loader/loader.conf
mcopy -i "$disk" "$work/guest.conf" ::/loader/entries/guest.conf
qemu-img convert -f raw -O qcow2 "$disk" root/guest.qcow2
