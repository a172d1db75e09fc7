// SPDX-License-Identifier: GPL-2.0-or-later
/** The disks of a Proxmox VM, with the controllers and the IDs by which its guest knows them. */
import { isAbsolute } from "node:path/posix";
import { unescape } from "node:querystring";
import { DiskBus } from "../../model/enums.ts";
import { DISK_CACHES } from "../../model/hardware.ts";
import { DISK_RATE_MAX, IDE_DRIVES_MAX } from "../../model/limits.ts";
import { given } from "../../std/given.ts";
import { refuse } from "../../storage/formats/slice.ts";
import { bootLosses, byAddress, type ForeignDisk } from "./foreign_vm.ts";
import type { SourceFacts } from "./source_facts.ts";
import { ANY, booleanOf, ProxmoxConfig, type Values } from "./proxmox_config.ts";
import type { IoErrorPolicy } from "../../model/io_error_policy.ts";

const DRIVE = /^(ide|sata|scsi|virtio)(\d+)$/;
/** The letters of the older `boot: cdn`. */
const BOOT_LETTERS: Readonly<Record<string, string>> = { c: "disk", d: "cdrom", n: "net" };
/** The SCSI controllers that QEMU emulates here too. Proxmox's default is `lsi`. */
const SCSI_BUSES: ReadonlyMap<string, DiskBus> = new Map([
  ["virtio-scsi-pci", DiskBus.virtioScsi],
  ["virtio-scsi-single", DiskBus.virtioScsi],
  ["lsi", DiskBus.scsi],
]);
const SCSI_NAMES: ReadonlyMap<string, string> = new Map([
  ["lsi", "LSI 53C895A"],
  ["lsi53c810", "LSI 53C810"],
  ["megasas", "MegaRAID SAS"],
  ["pvscsi", "VMware PVSCSI"],
]);

/** What a VM's drives depend on. */
export interface DriveContext {
  /** The names of the disks in a backup. Without them, the disks are in their storages. */
  readonly devices: readonly string[] | undefined;
  /** Its chipset in Proxmox, and here. */
  readonly formerChipset: string;
  readonly chipset: string;
  readonly isUefi: boolean;
}

export interface Drives {
  /** The boot disk first. */
  readonly disks: readonly (ForeignDisk & { readonly key: string })[];
  /** Set if it tries more than one of them. */
  readonly bootOrder: readonly string[] | undefined;
  readonly ioErrorPolicy: IoErrorPolicy | undefined;
  readonly facts: Pick<SourceFacts, "lostBootDisk" | "formerBootController">;
  readonly dropped: readonly string[];
}

/** @throws VirtxError invalid */
export function readDrives(config: ProxmoxConfig, context: DriveContext): Drives {
  const boot = config.options("boot");
  const order = [...boot.take("order")?.split(";", 64) ?? [], config.take("bootdisk") ?? ""].filter(Boolean);
  const controller = config.take("scsihw") || "lsi";
  const keys = config.names.filter((key) => DRIVE.test(key)).sort(byAddress(order));
  const dropped: string[] = [];
  const disks = keys.flatMap((key) => {
    const drive = config.options(key);
    const volume = drive.take("file") ?? "";
    const place = isCd(drive) ? undefined : placeOf(config, key, context.devices);
    if (place) {
      const bus = busOf(key, controller, context);
      if (key.startsWith("scsi") && bus === DiskBus.sata) {
        dropped.push(`the SCSI ID of ${key}; on SATA, its name in /dev/disk/by-id begins with "ata-"`);
      }
      return [{
        key,
        ...place,
        bus,
        ...settingsOf(drive, bus),
        ...given({ serial: serialOf(key, drive, context) }),
      }];
    }
    drive.takeAll();
    const what = isCd(drive)
      ? "is a CD"
      : isAbsolute(volume)
      ? "is a device of its host"
      : "is not in the backup";
    if (volume !== "none") dropped.push(`${key} "${volume}", which ${what}`);
    return [];
  });
  for (const key of config.names.filter((key) => /^unused\d+$/.test(key))) {
    dropped.push(`${key} "${config.options(key).take("file")}", which is not attached`);
  }

  const imported = new Set(disks.map(({ key }) => key));
  const letters = [...boot.take("legacy") ?? ""];
  const kinds = letters.length > 0
    ? letters.map((letter) => BOOT_LETTERS[letter] ?? "")
    : order.map((key) => imported.has(key) ? "disk" : key);
  // A controller that is passed through can be in the order too.
  const isBootable = (key: string): boolean =>
    config.peek(key) !== undefined &&
    (DRIVE.test(key) ? !isCd(config.options(key)) : /^(hostpci|usb)\d/.test(key));
  const first = [...order, ...keys].find(isBootable);
  const bootable = disks.filter(({ key }) => order.includes(key));
  return {
    disks,
    bootOrder: bootable.length > 1 ? bootable.map((_, at) => `disk${at}`) : undefined,
    ioErrorPolicy: commonErrorPolicy(disks.map(({ key }) => config.options(key))),
    facts: given({
      lostBootDisk: first && !imported.has(first)
        ? `${first} "${config.peek(first)?.split(",")[0]}"`
        : undefined,
      formerBootController: disks[0] && formerController(disks[0].key, controller, context),
    }),
    dropped: [...dropped, ...bootLosses(kinds)],
  };
}

/**
 * Where the volume of a key is. Undefined for a device of its host, and for what a backup has left out.
 * @throws VirtxError invalid: a restored backup lacks it
 */
export function placeOf(
  config: ProxmoxConfig,
  key: string,
  devices: readonly string[] | undefined,
): ForeignDisk | undefined {
  const drive = config.options(key);
  const declaredBytes = drive.takeAs("size", bytesOf);
  drive.take("format");
  const volume = drive.take("file") ?? "";
  const file = devices?.find((name) => keyOfDevice(name) === key);
  const isListed = config.comments.some((line) => line.startsWith(`qmdump#map:${key}:`));
  if (devices && !file && isListed && DRIVE.test(key)) {
    refuse(`its disk ${key} is missing, although the backup has had it; restore drive-${key}.img too`);
  }
  const place = devices ? file && { file } : inStorage(volume);
  return place ? { ...place, ...given({ declaredBytes }) } : undefined;
}

/** The IDs of the volumes that a VM runs from, by their keys. */
export function volumesOf(text: string): ReadonlyMap<string, string> {
  const config = ProxmoxConfig.parse(text);
  const keys = config.names.filter((key) => DRIVE.test(key) || key === "efidisk0" || key === "tpmstate0");
  return new Map(keys.flatMap((key) => {
    const drive = config.options(key);
    const volume = drive.peek("file") ?? "";
    return !isCd(drive) && inStorage(volume) ? [[key, volume]] : [];
  }));
}

/** The key of a disk in a vzdump archive, or of the file to which Proxmox's tools restore it. */
export function keyOfDevice(name: string): string | undefined {
  return /^(?:disk-)?drive-([a-z]+\d+)(?:-backup)?(?:\.(?:img|raw|qcow2))?$/.exec(name)?.[1];
}

/**
 * Where a volume is: `STORAGE:100/vm-100-disk-0.qcow2`, after its base if it is a linked clone. A volume of
 * LVM, ZFS or Ceph has no suffix, and is expected as a raw copy.
 */
function inStorage(volume: string): ForeignDisk | undefined {
  const [, datastore, path = ""] = /^([^:/]+):(.+)$/.exec(volume) ?? [];
  if (!datastore) return undefined;
  if (path.startsWith("iso/")) return { datastore, file: `template/${path}` };
  const parts = path.split("/");
  if (!/\.(raw|qcow2|vmdk)$/.test(path)) return { datastore, file: `${parts.at(-1)}.raw` };
  return { datastore, file: parts.length > 1 ? `images/${parts.slice(-2).join("/")}` : path };
}

/** A VM has one policy here. Proxmox's "stop" waits for an administrator. */
function commonErrorPolicy(drives: readonly Values[]): IoErrorPolicy | undefined {
  const [action, ...others] = drives.map((drive) => drive.peek("werror"));
  if (action !== "stop" && action !== "report" || others.some((other) => other !== action)) return undefined;
  const same = new RegExp(`^${action}$`);
  for (const drive of drives) drive.takeImplied({ werror: same, rerror: same });
  return action === "stop" ? "leave" : "report";
}

function isCd(drive: Values): boolean {
  return drive.peek("media") === "cdrom" || /[:/]vm-\d+-cloudinit(\.\w+)?$/.test(drive.peek("file") ?? "");
}

function bytesOf(size: string): number | undefined {
  const [, number, unit = ""] = /^(\d{1,18}(?:\.\d+)?)([KMGT]?)$/i.exec(size) ?? [];
  return number
    ? Math.floor(Number(number) * 1_024 ** " KMGT".indexOf(unit.toUpperCase() || " "))
    : undefined;
}

function busOf(key: string, controller: string, { chipset, isUefi }: DriveContext): DiskBus {
  if (key.startsWith("virtio")) return DiskBus.virtioBlk;
  // OVMF is built without a driver for that controller.
  if (key.startsWith("scsi") && controller === "lsi" && isUefi) return DiskBus.sata;
  if (key.startsWith("scsi")) return SCSI_BUSES.get(controller) ?? DiskBus.sata;
  const isIde = key.startsWith("ide") && chipset === "pc" && Number(key.slice(3)) < IDE_DRIVES_MAX;
  return isIde ? DiskBus.ide : DiskBus.sata;
}

/** On q35, the drives that Proxmox calls IDE are on the chipset's SATA controller. */
function formerController(key: string, controller: string, context: DriveContext): string | undefined {
  if (busOf(key, controller, context) !== DiskBus.sata) return undefined;
  if (key.startsWith("scsi")) return SCSI_NAMES.get(controller) ?? controller;
  return key.startsWith("ide") && context.formerChipset === "pc" ? "IDE" : undefined;
}

/** Linux builds /dev/disk/by-id from the serial number, or from what QEMU makes up in its absence. */
function serialOf(key: string, drive: Values, { formerChipset }: DriveContext): string | undefined {
  const chosen = drive.takeAs("serial", (text) => /^[\w.+-]{1,20}$/.exec(unescape(text))?.[0]);
  const [, bus, number] = DRIVE.exec(key) ?? [];
  if (chosen !== undefined || bus === "virtio") return chosen;
  if (bus === "scsi") return `drive-${key}`;
  // QEMU numbers all places for drives, two on each channel or port, and begins with the chipset's.
  const index = Number(number);
  const isQ35 = formerChipset === "q35";
  const idePlace = isQ35 ? 2 * (Math.floor(index / 2) + 2 * (index % 2)) : index;
  const place = bus === "ide" ? idePlace : (isQ35 ? 12 : 4) + 2 * index;
  return `QM${String(place + 1).padStart(5, "0")}`;
}

function settingsOf(drive: Values, bus: DiskBus): ForeignDisk {
  drive.takeImplied({
    media: /^disk$/,
    iothread: ANY,
    aio: /^io_uring$/,
    discard: /^ignore$/,
    // These two only say how Proxmox treats the volume in its own cluster.
    replicate: ANY,
    shared: ANY,
    ...{ ro: false, scsiblock: false, snapshot: false, ssd: false },
  });
  const cache = drive.takeAs("cache", (text) => DISK_CACHES.find((mode) => mode === text));
  const isDirect = cache === undefined || cache === "none" || cache === "directsync";
  const rate = (name: string, perUnit: number = 1): number | undefined =>
    drive.takeAs(name, (text) => {
      const value = Math.ceil(Number(text) / perUnit);
      return value >= 0 && value <= DISK_RATE_MAX ? value : undefined;
    }) || undefined;
  const canBeReadOnly = bus !== DiskBus.sata && bus !== DiskBus.ide;
  return given({
    readonly: canBeReadOnly && drive.takeAs("ro", booleanOf) || undefined,
    discard: drive.takeAs("discard", (text) => text === "on" || undefined),
    skip_backup: drive.takeAs("backup", booleanOf) === false || undefined,
    cache: cache === "none" ? undefined : cache,
    aio: drive.takeAs(
      "aio",
      (text) => text === "threads" ? text : text === "native" && isDirect ? text : undefined,
    ),
    detect_zeroes: drive.takeAs("detect_zeroes", booleanOf) || undefined,
    iops: rate("iops"),
    bandwidth: rate("mbps") ?? rate("bps", 2 ** 20),
  });
}
