#!/bin/sh
# SPDX-License-Identifier: GPL-2.0-or-later
# Makes a new Debian (see fresh_root.sh) the system of a real host: with a kernel, and with what the manual says to install.
#
#     real_root.sh 'apt-get install …' 'ssh-ed25519 …'      the manual's line; the key that lets root in
set -eu
install=$1 key=$2
export DEBIAN_FRONTEND=noninteractive

rm -rf "$PWD" # the project, which a host does not have
cd /

# Nothing starts in here.
printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
chmod 755 /usr/sbin/policy-rc.d

# The host's disk is all that the kernel has to find by itself.
mkdir -p /etc/initramfs-tools/conf.d
printf 'MODULES=list\nCOMPRESSLEVEL=1\n' >/etc/initramfs-tools/conf.d/modules
printf 'virtio_pci\nvirtio_blk\n' >/etc/initramfs-tools/modules

echo 'APT::Get::Assume-Yes "true";' >/etc/apt/apt.conf.d/assume-yes
apt-get install linux-image-cloud-amd64
# A package with "-" stays out: these two would bring a desktop and the clients of clusters of disks.
$install qemu-system-gui- qemu-block-extra-

# The kernel's command line has the host's name, identity and network.
systemctl enable systemd-networkd systemd-network-generator
: >/etc/machine-id
rm -f /etc/hostname
mkdir -p -m 700 /root/.ssh
echo "$key" >/root/.ssh/authorized_keys

# Housekeeping would keep the emulated CPU busy, and apt's would try to reach the internet.
systemctl mask apt-daily.timer apt-daily-upgrade.timer dpkg-db-backup.timer e2scrub_reap.service fstrim.timer
touch /etc/.updated /var/.updated

apt-get clean
rm -rf /var/lib/apt/lists/* /usr/sbin/policy-rc.d

# A first boot that labels all files for SELinux would take far longer. The bind mount shows what other mounts hide.
contexts=/etc/selinux/default/contexts/files/file_contexts
if [ -f $contexts ]; then
  rm -f /.autorelabel
  mount --bind / /mnt
  setfiles -m -F -r /mnt $contexts /mnt
  umount /mnt
fi
