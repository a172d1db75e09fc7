// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads the .vmx files of ESXi, Workstation and Fusion. */
import { DiskBus, DiskDevice, Firmware } from "../../model/enums.ts";
import { DISK_RATE_MAX, NET_RATE_MAX } from "../../model/limits.ts";
import type { ImportedNic } from "../../model/storage/ova.ts";
import { refuse } from "../../storage/formats/slice.ts";
import {
  bootLosses,
  byAddress,
  cdBootOrder,
  count,
  type ForeignDisk,
  type ForeignVm,
  guestArch,
  guestSystem,
  isOtherSystem,
  nic,
  topology,
  withUsableIde,
} from "./foreign_vm.ts";
import { vmwareNaming } from "./nic_names.ts";
import type { HostDevice, SourceFacts } from "./source_facts.ts";
import { unreadSettings } from "./unread.ts";
import {
  allowedDeviceId,
  controllerName,
  defaultCores,
  deviceId,
  DISK_IDS_LOSS,
  nicModelNotes,
} from "./vmware_devices.ts";
import { biosUuid, generationId } from "./vmware_ids.ts";
import { VmxFile } from "./vmx_file.ts";
import { given } from "../../std/given.ts";
import { readVmwareSettings, withThreads } from "./vmware_settings.ts";

const DRIVE = /^(ide|nvme|sata|scsi)\d+:\d+$/;
const NIC = /^ethernet\d+$/;
const IN_DATASTORE = /^(?:\/vmfs\/volumes\/([^/]+)\/|\[([^\]]+)\] )(.+)$/;
/** Devices that are named as a whole instead of by their settings. */
const LOST_DEVICE = /^(usb|usb_xhci|sound|(floppy|parallel|serial|nvdimm)[\d:]+)$/;
const HOST_DEVICE = /^(pcipassthru|sharedfolder)\d+$/;
const USB_DEVICE = /^usb(_xhci)?\.autoconnect\.device\d+$/;
const KBIT_PER_MIB = 8 * 2 ** 20 / 1_000;

/** The disks and CDs of a VM. */
interface Drives {
  /** By their keys, the boot disk first. */
  readonly imported: ReadonlyMap<string, ForeignDisk>;
  readonly dropped: readonly string[];
  readonly facts: SourceFacts;
}

/** @throws VirtxError invalid */
export function readVmx(text: string): ForeignVm {
  const vmx = new VmxFile(text);
  if (vmx.get("encryption.data") && !vmx.get("memsize")) {
    refuse("it is encrypted; decrypt the VM in VMware first");
  }
  const bootDrives = [...vmx.get("bios.hddorder").toLowerCase().split(/[, ]+/), "scsi0:0"];
  const devices = vmx.keys.filter((key) => key.endsWith(".present"))
    .map((key) => key.slice(0, -".present".length))
    .filter((name) => (isDevice(name) || name === "vtpm") && vmx.isOn(`${name}.present`))
    .sort(byAddress(bootDrives));
  const isUefi = /^efi/i.test(vmx.get("firmware"));
  const drives = readDrives(vmx, devices.filter((name) => DRIVE.test(name)), bootDrives);
  const disks = withUsableIde([...drives.imported.values()], isUefi);
  const staysOnIde = disks.find(({ device }) => device !== DiskDevice.cdrom)?.bus === DiskBus.ide;
  const bootOrder = vmx.get("bios.bootorder").split(/[, ]+/);
  const serialPorts = [1, 2, 3].findLast((port) => devices.includes(`serial${port}`));
  const adapters = devices.filter((name) => NIC.test(name));
  const os = guestSystem(vmx.get("guestos"));
  const hardware = Number(vmx.get("virtualhw.version"));
  const uuid = biosUuid(vmx.get("uuid.bios"), {
    hardware,
    hasOldSmbios: /false/i.test(vmx.get("acpi.smbiosversion2.7")),
    isWindows: os === "windows",
  });
  const cores = Number(vmx.get("cpuid.corespersocket") || defaultCores(hardware));
  const vcpus = count(vmx.get("numvcpus") || "1", "numvcpus");
  const cpus = topology(vcpus, cores);
  const settings = readVmwareSettings((key, convert) => vmx.takeAs(key, convert), vcpus, cpus.cores);
  const vm = {
    uuid,
    isUuidOptional: true,
    arch: guestArch(vmx.get("guestos")),
    def: {
      name: vmx.get("displayname"),
      description: vmx.get("annotation"),
      cpudef: withThreads(cpus, settings.threads),
      memory: {
        total: count(vmx.get("memsize"), "memSize"),
        ...settings.hardware.hugepage_size && { hp: true },
      },
      firmware: isUefi ? Firmware.uefi : Firmware.bios,
      // VMware's firmware menu cannot turn it off, so this key is the real state.
      secure_boot: isUefi && vmx.isOn("uefi.secureboot.enabled"),
      tpm: devices.includes("vtpm"),
      os,
      genid: generationId([vmx.get("vm.genid"), vmx.get("vm.genidx")]),
      ...settings.hardware,
      ...cdBootOrder(bootOrder, disks),
      ...serialPorts && { serial_ports: serialPorts + 1 },
      ...vmx.isOn("vwdt.present") && { watchdog: "reset" as const },
    },
    disks,
    naming: adapters.map((name) => vmwareNaming(vmx.peek(`${name}.pcislotnumber`))),
    nics: adapters.map((name) => readNic(vmx, name)),
    dropped: [
      ...devices.filter((name) => LOST_DEVICE.test(name)).map((name) =>
        /^serial[1-3]$/.test(name) ? `the connection of ${name}` : name
      ),
      ...drives.dropped,
      ...bootLosses(bootOrder),
      ...!uuid && vmx.get("uuid.bios") ? ["SMBIOS UUID, which is not valid"] : [],
      ...vmx.isOn("disk.enableuuid") ? [DISK_IDS_LOSS] : [],
    ],
  };
  const facts: SourceFacts = {
    ...drives.facts,
    ...staysOnIde && { formerBootController: undefined },
    ...isOtherSystem(vmx.get("guestos")) && { isOtherSystem: true },
    ...settings.cpuLimitMHz && { cpuLimitMHz: settings.cpuLimitMHz },
    isTemplate: vmx.isOn("templatevm"),
    isSuspended: vmx.get("checkpoint.vmstate") !== "",
    hostDevices: [
      ...devices.filter((name) => HOST_DEVICE.test(name)).map((name) => readHostDevice(vmx, name)),
      ...vmx.keys.filter((key) => USB_DEVICE.test(key) && vmx.peek(key)).sort().map((key) =>
        readUsb(vmx, key)
      ),
    ],
  };
  const unread = vmx.unread().filter(({ key }) => {
    const [device = ""] = key.toLowerCase().replace(/^sched\./, "").split(".");
    return !isDevice(device) || drives.imported.has(device) || adapters.includes(device);
  });
  return {
    ...vm,
    notes: nicModelNotes(vm.nics.map(({ model }, at) => [vmx.peek(`${adapters[at]}.virtualdev`), model])),
    facts: { ...facts, keysNotCarried: unreadSettings(unread) },
  };
}

function isDevice(name: string): boolean {
  return [DRIVE, NIC, LOST_DEVICE, HOST_DEVICE].some((pattern) => pattern.test(name));
}

/** @param bootDrives those that it would boot from if they exist */
function readDrives(vmx: VmxFile, names: readonly string[], bootDrives: readonly string[]): Drives {
  const imported = new Map<string, ForeignDisk>();
  const dropped: string[] = [];
  const hardDisks = names.filter((name) => !/cdrom/i.test(vmx.get(`${name}.devicetype`)));
  for (const name of names) {
    const path = vmx.get(`${name}.filename`);
    const isElsewhere = /[\\/]/.test(path);
    const isCd = !hardDisks.includes(name);
    const [, volume, label, below] = IN_DATASTORE.exec(path) ?? [];
    const datastore = volume ?? label;
    const bus = name.startsWith("ide") && { bus: DiskBus.ide };
    if (isCd && !/\.iso$/i.test(path)) {
      const isHostDrive = /^(\/|[a-z]:)/i.test(path) && !/false/i.test(vmx.get(`${name}.startconnected`));
      if (isHostDrive) dropped.push(`CD drive "${path}" of its host`);
    } else if (isCd && (isElsewhere || datastore)) dropped.push(`CD "${path}"`);
    else if (isCd) imported.set(name, { file: path, device: DiskDevice.cdrom, ...bus });
    else if (/passthru/i.test(vmx.get(`${name}.devicetype`))) dropped.push(`SCSI passthrough ${name}`);
    else if (isElsewhere && !datastore) refuse(elsewhereProblem(name, path));
    else {
      const file = below || path || refuse(`its ${name}.fileName is missing`);
      const iops = limitIn(vmx, [`sched.${name}.throughputcap`], 1, DISK_RATE_MAX);
      const bandwidth = vmx.takeAs(`sched.${name}.bandwidthcap`, mibPerSecond);
      const cache = vmx.isOn(`${name}.writethrough`) ? "writethrough" as const : undefined;
      imported.set(name, { file, ...bus, ...given({ datastore, iops, bandwidth, cache }) });
      if (/nonpersistent/i.test(vmx.peek(`${name}.mode`))) {
        dropped.push(`mode ${vmx.get(`${name}.mode`)} of ${name}; "${file}" now keeps what the guest writes`);
      }
    }
  }
  const [first = ""] = hardDisks;
  const isShared = (name: string): boolean =>
    /multi-writer/i.test(vmx.peek(`${name}.sharing`)) ||
    /^(virtual|physical)$/i.test(vmx.peek(`${name.split(":")[0]}.sharedbus`));
  const facts = {
    sharedDisks: hardDisks.filter((name) => imported.has(name) && isShared(name)),
    lostBootDisk: bootDrives.includes(first) && first !== "" && !imported.has(first) ? first : undefined,
    formerBootController: formerController(vmx, hardDisks.find((name) => imported.has(name)) ?? ""),
  };
  return { imported, dropped, facts };
}

/** Undefined if the drive stays on its kind of controller. */
function formerController(vmx: VmxFile, drive: string): string | undefined {
  const [controller = ""] = drive.split(":");
  if (controller.startsWith("ide")) return "IDE";
  if (controller.startsWith("nvme")) return controllerName(controller);
  return controller.startsWith("scsi") ? controllerName(vmx.peek(`${controller}.virtualdev`)) : undefined;
}

function readNic(vmx: VmxFile, name: string): ImportedNic {
  const first = (...keys: string[]): string =>
    keys.map((key) => vmx.get(`${name}.${key}`)).find(Boolean) ?? "";
  const network = first("networkname", "dvs.portgroupid", "opaquenetwork.id", "vnet", "connectiontype");
  const mac = /generated|vpx/i.test(first("addresstype")) ? "generatedaddress" : "address";
  const bandwidth = limitIn(vmx, [`${name}.rxbw.limit`, `${name}.txbw.limit`], KBIT_PER_MIB, NET_RATE_MAX);
  return {
    ...nic(network || "bridged", first("virtualdev"), first(mac, "generatedaddress")),
    .../false/i.test(first("startconnected")) && { link: "down" as const },
    ...bandwidth && { bandwidth },
  };
}

/**
 * The limit that all these keys agree on, in our unit. If they do not, or if it is out of our range, they
 * are not carried over.
 */
function limitIn(vmx: VmxFile, keys: readonly string[], perUnit: number, most: number): number | undefined {
  const [value = "", ...others] = keys.map((key) => vmx.peek(key));
  const limit = /^\d+$/.test(value) ? Math.round(Number(value) / perUnit) : 0;
  if (limit < 1 || limit > most || others.some((other) => other !== value)) return undefined;
  for (const key of keys) vmx.get(key);
  return limit;
}

/** Reads a rate such as "10MBps". Without a prefix, it is in bytes. */
function mibPerSecond(text: string): number | undefined {
  const [, amount, prefix = ""] = /^(\d{1,15}) ?(?:([KMG]?)Bps)?$/i.exec(text) ?? [];
  const mib = Math.ceil(Number(amount) * 1_024 ** " KMG".indexOf(prefix.toUpperCase() || " ") / 2 ** 20);
  return mib >= 1 && mib <= DISK_RATE_MAX ? mib : undefined;
}

function readHostDevice(vmx: VmxFile, key: string): HostDevice {
  const value = (name: string): string => vmx.get(`${key}.${name}`);
  if (key.startsWith("sharedfolder")) {
    return {
      key,
      kind: "directory",
      name: value("guestname") || undefined,
      address: value("hostpath") || undefined,
    };
  }
  const id = deviceId(parseInt(value("vendorid"), 16), parseInt(value("deviceid"), 16));
  return {
    key,
    kind: "pci",
    name: value("customlabel") || value("vgpu") || undefined,
    id: id ?? allowedDeviceId(value("alloweddevices")),
  };
}

/** Its value is like "vid:0x0529 pid:0x0001", "0x0529:0x0001" or "path:1/0/3". */
function readUsb(vmx: VmxFile, key: string): HostDevice {
  const value = vmx.get(key);
  const [, vendor = "", product = ""] = /vid:(\w+)\s+pid:(\w+)/i.exec(value) ??
    /^(0x\w+):(\w+)/.exec(value) ?? [];
  return { key, kind: "usb", id: deviceId(parseInt(vendor, 16), parseInt(product, 16)) };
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
