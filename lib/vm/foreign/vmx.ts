// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskDevice, Firmware } from "../../model/enums.ts";
import { refuse } from "../../storage/formats/slice.ts";
import {
  bootLosses,
  byAddress,
  count,
  type ForeignDisk,
  type ForeignVm,
  guestArch,
  guestSystem,
  nic,
  topology,
} from "./foreign_vm.ts";
import { vmwareNaming } from "./nic_names.ts";
import { unreadSettings } from "./unread.ts";
import { biosUuid, generationId } from "./vmware_ids.ts";

const DRIVE = /^(ide|nvme|sata|scsi)\d+:\d+$/;
const NIC = /^ethernet\d+$/;
const IN_DATASTORE = /^(?:\/vmfs\/volumes\/([^/]+)\/|\[([^\]]+)\] )(.+)$/;
/** Devices that are named as a whole instead of by their settings. */
const LOST_DEVICE = /^(usb|usb_xhci|sound|(floppy|parallel|serial|pcipassthru|nvdimm|sharedfolder)[\d:]+)$/;

/** Reads a .vmx file of ESXi, Workstation or Fusion. @throws VirtxError invalid */
export function readVmx(text: string): ForeignVm {
  const values = new Map<string, string>(), ambiguous = new Set<string>();
  /** Keys in lower case, and as they are written. */
  const unread = new Map<string, string>();
  for (const [index, line] of text.split(/\r\n?|\n/).map((line) => line.trim()).entries()) {
    if (line === "" || line.startsWith("#")) continue;
    const [, key = "", quoted, bare] = /^([^\s=]+)\s*=\s*(?:"([^"]*)"|([^\s#"]+)|$)\s*(?:#|$)/.exec(line) ??
      refuse(`line ${index + 1} is not key = "value"`);
    const unescape = (_: string, hex: string) => String.fromCharCode(parseInt(hex, 16));
    const value = (quoted ?? bare ?? "").replace(/\|([0-7][0-9a-f])/gi, unescape), name = key.toLowerCase();
    if ((values.get(name) ?? value).toLowerCase() !== value.toLowerCase()) ambiguous.add(name);
    values.set(name, value);
    unread.set(name, key);
  }
  const get = (key: string): string => {
    unread.delete(key);
    return ambiguous.has(key) ? refuse(`it has two values for ${key}`) : values.get(key) ?? "";
  };
  const isOn = (key: string) => /^(true|yes|1)$/i.test(get(key));
  if (get("encryption.data") && !get("memsize")) refuse("it is encrypted; decrypt the VM in VMware first");
  const devices = [...values.keys()].filter((key) => key.endsWith(".present"))
    .map((key) => key.slice(0, -".present".length))
    .filter((name) => (isDevice(name) || name === "vtpm") && isOn(`${name}.present`))
    .sort(byAddress([...get("bios.hddorder").toLowerCase().split(/[, ]+/), "scsi0:0"]));
  const dropped = devices.filter((name) => LOST_DEVICE.test(name));
  if (get("checkpoint.vmstate")) dropped.push("suspended state");
  const disks: ForeignDisk[] = [];
  const imported = new Set(devices.filter((name) => NIC.test(name)));
  for (const name of devices.filter((name) => DRIVE.test(name))) {
    const path = get(`${name}.filename`), type = get(`${name}.devicetype`), isElsewhere = /[\\/]/.test(path);
    const isCd = /cdrom/i.test(type);
    const [, volume, label, below] = IN_DATASTORE.exec(path) ?? [];
    const datastore = volume ?? label;
    if (isCd && !/\.iso$/i.test(path)) {
      const isHostDrive = /^(\/|[a-z]:)/i.test(path) && !/false/i.test(get(`${name}.startconnected`));
      if (isHostDrive) dropped.push(`CD drive "${path}" of its host`);
    } else if (isCd && (isElsewhere || datastore)) dropped.push(`CD "${path}"`);
    else if (/passthru/i.test(type)) dropped.push(`SCSI passthrough ${name}`);
    else if (isElsewhere && !datastore) refuse(elsewhereProblem(name, path));
    else {
      const file = below || path || refuse(`its ${name}.fileName is missing`);
      disks.push(isCd ? { file, device: DiskDevice.cdrom } : { file, ...datastore && { datastore } });
      imported.add(name);
      if (/nonpersistent/i.test(values.get(`${name}.mode`) ?? "")) {
        dropped.push(`mode ${get(`${name}.mode`)} of ${name}; "${file}" now keeps what the guest writes`);
      }
    }
  }
  dropped.push(...bootLosses(get("bios.bootorder").split(/[, ]+/), disks));
  const isUefi = /^efi/i.test(get("firmware"));
  const os = guestSystem(get("guestos"));
  const uuid = biosUuid(get("uuid.bios"), {
    hardware: Number(get("virtualhw.version")),
    hasOldSmbios: /false/i.test(get("acpi.smbiosversion2.7")),
    isWindows: os === "windows",
  });
  if (!uuid && get("uuid.bios")) dropped.push("SMBIOS UUID, which is not valid");
  const genid = generationId([get("vm.genid"), get("vm.genidx")]);
  const vm = {
    uuid,
    isUuidOptional: true,
    arch: guestArch(get("guestos")),
    def: {
      name: get("displayname"),
      description: get("annotation"),
      cpudef: topology(count(get("numvcpus") || "1", "numvcpus"), Number(get("cpuid.corespersocket"))),
      memory: { total: count(get("memsize"), "memSize") },
      firmware: isUefi ? Firmware.uefi : Firmware.bios,
      secure_boot: isUefi && isOn("uefi.secureboot.enabled"),
      tpm: devices.includes("vtpm"),
      os,
      genid,
    },
    disks,
    naming: devices.filter((name) => NIC.test(name))
      .map((name) => vmwareNaming(values.get(`${name}.pcislotnumber`) ?? "")),
    nics: devices.filter((name) => NIC.test(name)).map((name) => {
      const first = (...keys: string[]) => keys.map((key) => get(`${name}.${key}`)).find(Boolean) ?? "";
      const network = first("networkname", "dvs.portgroupid", "vnet", "connectiontype") || "bridged";
      const mac = /generated|vpx/i.test(first("addresstype")) ? "generatedaddress" : "address";
      return {
        ...nic(network, first("virtualdev"), first(mac, "generatedaddress")),
        .../false/i.test(first("startconnected")) && { link: "down" as const },
      };
    }),
  };
  const rest = [...unread].filter(([name]) => {
    const [device = ""] = name.replace(/^sched\./, "").split(".");
    return !isDevice(device) || imported.has(device);
  }).map(([name, key]) => ({ key: key.replace(/^\./, ""), value: values.get(name) ?? "" }));
  return { ...vm, dropped: [...dropped, ...unreadSettings(rest)] };
}

function isDevice(name: string): boolean {
  return DRIVE.test(name) || NIC.test(name) || LOST_DEVICE.test(name);
}

/** Disks on two datastores usually have the same file name, so a plain copy would overwrite another disk. */
function elsewhereProblem(drive: string, path: string): string {
  const stem = path.replace(/^.*[\\/]|\.vmdk$/gi, "");
  const renamed = `${stem}-${drive.replace(":", "-")}`;
  return `disk "${path}" is outside its folder, where another disk may have its name. Copy it there as ` +
    `"${renamed}.vmdk". If it has an extent such as "${stem}-flat.vmdk", copy that as ` +
    `"${renamed}-flat.vmdk" and change its name in the text of "${renamed}.vmdk". ` +
    `Then set ${drive}.fileName = "${renamed}.vmdk"`;
}
