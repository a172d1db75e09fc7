// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A shell script that fills the current directory like the sysfs of a server, since test machines have no
 * IOMMU and no USB: a GPU with its audio function and a vGPU, a NIC, a multipath NVMe disk, and a USB key.
 */
export const SERVER_SYSFS = `set -e
mkdir -p bus/pci/devices bus/usb/devices bus/mdev/devices block class/net
put() { at=$1; shift; for pair; do file=$at/\${pair%%=*}; mkdir -p \${file%/*}; echo "\${pair#*=}" >$file; done; }
pci() {
  put devices/$1 vendor=0x$2 device=0x$3 class=0x$4; ln -s ../../../devices/$1 bus/pci/devices/
  ln -s ../../drivers/$5 devices/$1/driver
  if [ -n "$6" ]; then put groups/$6 devices/$1=; ln -s ../../groups/$6 devices/$1/iommu_group; fi
}
pci 0000:00:01.0 8086 1901 060400 pcieport 1
pci 0000:03:00.0 10de 1eb8 030200 nouveau 1
pci 0000:03:00.1 10de 10f8 040300 snd_hda_intel 1
pci 0000:04:00.0 8086 1572 020000 i40e 2
pci 0000:05:00.0 144d a808 010802 nvme 3
pci 0000:06:00.0 1b21 1142 0c0330 xhci_hcd

vgpu=devices/0000:03:00.0/6b1f9bfe-6e3e-4f0e-9f3e-000000000012
put $vgpu mdev_type/device_api=vfio-pci 'mdev_type/name=GRID T4-2Q'; ln -s ../../../$vgpu bus/mdev/devices/

nic=devices/0000:04:00.0/net/eno1
put $nic flags=0x1003 speed=10000; ln -s ../../$nic class/net/; ln -s ../.. $nic/device
put class/net br0/uevent=DEVTYPE=bridge br0/speed=10000 vnet0/tun_flags=0x5002

nvme=devices/virtual/nvme-subsys0
put $nvme 'model=Samsung SSD 970  '; ln -s ../../0000:05:00.0/nvme/nvme0 $nvme/
put $nvme/nvme0n1 size=21474836480 dev=259:90 wwid=eui.0025 nvme0n1p1/dev=259:91 nvme0n1p2/holders/dm-0=
ln -s .. $nvme/nvme0n1/device; ln -s ../$nvme/nvme0n1 block/
put block/dm-0 size=2048 dm/name=vg-data

put bus/usb/devices usb1/bDeviceClass=09 1-4/bDeviceClass=09 1-4.2:1.0/bInterfaceClass=03
put bus/usb/devices/1-4.2 idVendor=1050 idProduct=0407 manufacturer=Yubico product=YubiKey busnum=1 devnum=5
`;
