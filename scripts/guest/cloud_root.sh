#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
# Turns a new Debian (see fresh_root.sh) into a cloud image's root, with GRUB's core image in /boot/core.img.
set -eu
export DEBIAN_FRONTEND=noninteractive

rm -rf "$PWD" /root/.npmrc
cd /
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod 755 /usr/sbin/policy-rc.d
mkdir -p /etc/initramfs-tools/conf.d
echo MODULES=list >/etc/initramfs-tools/conf.d/modules
printf '%s\n' virtio_pci virtio_blk virtio_scsi sd_mod sr_mod ext4 >/etc/initramfs-tools/modules
apt-get install --yes --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
  cloud-guest-utils cloud-init dbus e2fsprogs fdisk grub-pc-bin iproute2 linux-image-cloud-amd64 netplan.io \
  openssh-server qemu-guest-agent sudo udev zstd

# With NoCloud alone, the guest never looks for a metadata service. The rest saves time under emulation.
cat >/etc/cloud/cloud.cfg.d/99_lab.cfg <<END
datasource_list: [ NoCloud ]
locale: false
ssh_genkeytypes: [ ed25519 ]
END
systemctl enable systemd-networkd
systemctl mask apt-daily.timer apt-daily-upgrade.timer e2scrub_reap.service ldconfig.service
echo '/dev/vda1 / ext4 defaults 0 0' >/etc/fstab

cat >/boot/core.cfg <<END
set root=(hd0,msdos1)
linux /vmlinuz root=/dev/vda1 rw fsck.mode=skip $1
initrd /initrd.img
boot
END
grub-mkimage -O i386-pc -p /boot -c /boot/core.cfg -o /boot/core.img biosdisk part_msdos ext2 linux boot

apt-get clean
: >/etc/machine-id
: >/etc/resolv.conf
rm -rf /etc/ssh/ssh_host_* /var/lib/dbus/machine-id /var/lib/apt/lists/* /etc/apt/sources.list /usr/sbin/policy-rc.d
