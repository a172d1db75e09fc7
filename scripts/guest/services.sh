# SPDX-License-Identifier: GPL-2.0-or-later
# Read by the guest's init if its image has services: an account, qemu-guest-agent and an SSH server.

mkdir -p /root /etc/dropbear /var/run /sbin
ln -s /bin/busybox /sbin/hwclock # the agent sets no clock without it
chmod 755 / && chmod 700 /root
echo 'root:x:0:0::/root:/bin/sh' > /etc/passwd
echo 'root:x:0:' > /etc/group
echo 'root:*:1::::::' > /etc/shadow
echo 'PRETTY_NAME="Guest of the lab"' > /etc/os-release
echo online > /sys/devices/system/memory/auto_online_blocks

# As much of cloud-init as a login needs: the seed's keys for root, and then its static address.
if grep -qs ssh_authorized_keys /seed/user-data; then
  mkdir -m 700 /root/.ssh
  sed -n 's/^ *"\(ssh-[^"]*\)".*/\1/p' /seed/user-data > /root/.ssh/authorized_keys
  ip address add "$(sed -n 's/^ *"\([0-9.]*\/[0-9]*\)".*/\1/p' /seed/network-config)" dev eth0
fi
/usr/sbin/dropbear -R

# The agent hands passwords to chpasswd, which Debian's busybox lacks. Tests read here what has arrived.
printf '#!/bin/sh\ncat > /run/chpasswd\n' > /bin/chpasswd && chmod +x /bin/chpasswd

# The name of a port arrives a moment after the port.
while :; do
  port=$(grep -ls org.qemu.guest_agent.0 /sys/class/virtio-ports/*/name | cut -d / -f 5)
  if [ -n "$port" ]; then exec /usr/sbin/qemu-ga --path "/dev/$port" --statedir /run; fi
  sleep 1
done > /dev/null 2>&1 &
