// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskDevice, Firmware } from "../../model/enums.ts";
import { refuse } from "../../storage/formats/slice.ts";
import {
  byAddress,
  count,
  type ForeignDisk,
  type ForeignVm,
  guestSystem,
  nic,
  topology,
} from "./foreign_vm.ts";

/** Reads a .vmx file of ESXi, Workstation or Fusion. @throws VirtxError invalid */
export function readVmx(text: string): ForeignVm {
  const values = new Map<string, string>(), ambiguous = new Set<string>();
  for (const [index, line] of text.split(/\r\n?|\n/).map((line) => line.trim()).entries()) {
    if (line === "" || line.startsWith("#")) continue;
    const [, key = "", quoted, bare] = /^([^\s=]+)\s*=\s*(?:"([^"]*)"|([^\s#"]+)|$)\s*(?:#|$)/.exec(line) ??
      refuse(`line ${index + 1} is not key = "value"`);
    const unescape = (_: string, hex: string) => String.fromCharCode(parseInt(hex, 16));
    const value = (quoted ?? bare ?? "").replace(/\|([0-7][0-9a-f])/gi, unescape), name = key.toLowerCase();
    if ((values.get(name) ?? value).toLowerCase() !== value.toLowerCase()) ambiguous.add(name);
    values.set(name, value);
  }
  const get = (key: string) =>
    ambiguous.has(key) ? refuse(`it has two values for ${key}`) : values.get(key) ?? "";
  const isOn = (key: string) => /^(true|yes|1)$/i.test(get(key));
  if (get("encryption.data") && !get("memsize")) refuse("it is encrypted; decrypt the VM in VMware first");
  const devices = [...values.keys()].filter((key) => key.endsWith(".present") && isOn(key))
    .map((key) => key.slice(0, -".present".length))
    .sort(byAddress([...get("bios.hddorder").toLowerCase().split(/[, ]+/), "scsi0:0"]));
  const dropped = devices.filter((name) =>
    /^(usb$|sound|floppy|parallel|serial|pcipassthru|nvdimm)/.test(name)
  );
  if (get("checkpoint.vmstate")) dropped.push("suspended state");
  if (get("uuid.bios")) dropped.push("SMBIOS UUID");
  const tuning =
    /^(guestinfo\.(user|meta)data|sched\.(cpu|mem)\.(min|max|affinity)|vhv\.enable|.*\.sharing)$/;
  const lost = [...values].filter(([key, value]) =>
    tuning.test(key) && !/^(|0|false|all|none|unlimited)$/i.test(value)
  );
  if (lost.length > 0) dropped.push(`settings ${lost.map(([key]) => key).sort().join(", ")}`);
  const disks: ForeignDisk[] = [];
  for (const name of devices.filter((name) => /^(ide|nvme|sata|scsi)\d+:\d+$/.test(name))) {
    const path = get(`${name}.filename`), type = get(`${name}.devicetype`), isElsewhere = /[\\/]/.test(path);
    if (/cdrom/i.test(type)) {
      if (!/\.iso$/i.test(path)) continue;
      if (isElsewhere) dropped.push(`CD "${path}"`);
      else disks.push({ file: path, device: DiskDevice.cdrom });
    } else if (/passthru/i.test(type)) dropped.push(`SCSI passthrough ${name}`);
    // Disks on two datastores usually have the same file name, so the folder's file may be another disk.
    else if (isElsewhere) {
      refuse(`disk "${path}" is outside its folder; copy it there, and edit ${name}.fileName`);
    } else disks.push({ file: path || refuse(`its ${name}.fileName is missing`) });
  }
  const isUefi = /^efi/i.test(get("firmware"));
  return {
    def: {
      name: get("displayname"),
      description: get("annotation"),
      cpudef: topology(count(get("numvcpus") || "1", "numvcpus"), Number(get("cpuid.corespersocket"))),
      memory: { total: count(get("memsize"), "memSize") },
      firmware: isUefi ? Firmware.uefi : Firmware.bios,
      secure_boot: isUefi && isOn("uefi.secureboot.enabled"),
      tpm: devices.includes("vtpm"),
      os: guestSystem(get("guestos")),
    },
    disks,
    nics: devices.filter((name) => /^ethernet\d+$/.test(name)).map((name) => {
      const first = (...keys: string[]) => keys.map((key) => get(`${name}.${key}`)).find(Boolean) ?? "";
      const network = first("networkname", "dvs.portgroupid", "vnet", "connectiontype") || "bridged";
      const mac = /generated|vpx/i.test(first("addresstype")) ? "generatedaddress" : "address";
      return {
        ...nic(network, first("virtualdev"), first(mac, "generatedaddress")),
        .../false/i.test(first("startconnected")) && { link: "down" as const },
      };
    }),
    dropped,
  };
}
