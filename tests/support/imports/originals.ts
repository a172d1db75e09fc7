// SPDX-License-Identifier: GPL-2.0-or-later
/** VMs as ESXi and Proxmox keep them. */

/** With a vmxnet3 that Linux calls ens192. @param disks their fileName */
export function esxiVmx(name: string, disks: readonly string[], memoryMiB: number = 64): string {
  return `displayName = "${name}"
guestOS = "debian11-64"
memSize = "${memoryMiB}"
scsi0.present = "TRUE"
scsi0.virtualDev = "pvscsi"
${disks.map((file, unit) => `scsi0:${unit}.present = "TRUE"\nscsi0:${unit}.fileName = "${file}"`).join("\n")}
ethernet0.present = "TRUE"
ethernet0.virtualDev = "vmxnet3"
ethernet0.networkName = "VM Network"
ethernet0.addressType = "vpx"
ethernet0.generatedAddress = "00:50:56:aa:00:07"
ethernet0.pciSlotNumber = "192"
`;
}

/** With a NIC that Linux calls ens18. */
export function proxmoxConf(name: string, volumes: readonly string[], memoryMiB: number = 64): string {
  return `name: ${name}
memory: ${memoryMiB}
ostype: l26
ide2: none,media=cdrom
net0: virtio=BC:24:11:00:00:18,bridge=vmbr0
scsihw: virtio-scsi-single
${volumes.map((volume, unit) => `scsi${unit}: ${volume}`).join("\n")}
`;
}

/** The shell command that turns a raw disk into a descriptor and a flat extent, as ESXi writes them. */
export function toEsxiDisk(raw: string, vmdk: string): string {
  return `qemu-img convert -f raw -O vmdk -o subformat=monolithicFlat '${raw}' '${vmdk}' &&
    sed -i -E 's/monolithicFlat/vmfs/; s/FLAT (".*") 0/VMFS \\1/' '${vmdk}'`;
}
