// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskBus, DiskDevice, NetModel } from "../../model/enums.ts";
import { type MessageLike } from "../../model/message.ts";
import type { Loose } from "../../model/definition/normalise.ts";
import type { ImportedNic, OvfEnvironment } from "../../model/storage/ova.ts";
import type { Disk, Vmdef } from "../../model/vm.ts";
import { refuse } from "../../storage/formats/slice.ts";
import type { NicNaming } from "./nic_names.ts";
import type { SourceFacts } from "./source_facts.ts";
import { IDE_DRIVES_MAX } from "../../model/limits.ts";

/** What each reader makes of another product's description of a VM. */
export interface ForeignVm {
  /** Without disks. Only a trusted export has networks. */
  readonly def: NonNullable<Loose<Vmdef>>;
  /** The boot disk first. */
  readonly disks: readonly ForeignDisk[];
  readonly nics: readonly ImportedNic[];
  /** For each of the `nics`. */
  readonly naming?: readonly NicNaming[];
  /** Its SMBIOS UUID. */
  readonly uuid?: string | undefined;
  /** Whether it may be imported without that UUID if another VM has it. Copies of a folder share theirs. */
  readonly isUuidOptional?: boolean;
  /** Its architecture, unless that is x86. */
  readonly arch?: string | undefined;
  readonly environment?: OvfEnvironment | undefined;
  /** Whether virtxd has exported it, and with what. */
  readonly isOwn?: boolean;
  readonly hasVariables?: boolean;
  readonly hasTpmState?: boolean;
  readonly restoresDomain?: boolean;
  /** See OvaProposal.datastores. */
  readonly stateDatastores?: Readonly<Record<string, string>>;
  readonly facts?: SourceFacts;
  /** What it has and cannot be imported, unless the `facts` say so already. */
  readonly dropped: readonly MessageLike[];
  /** Choices that were made for the user. */
  readonly notes?: readonly MessageLike[];
}

/** Without a `file`, it is empty. */
export type ForeignDisk = Partial<Disk> & {
  readonly file?: string | undefined;
  /** The datastore or storage to which `file` is relative, if not to the descriptor. */
  readonly datastore?: string | undefined;
  /** Its size according to the configuration. A smaller file is cut off, or is another disk. */
  readonly declaredBytes?: number | undefined;
};

/** @throws VirtxError invalid */
export function count(text: string | undefined, what: string): number {
  if (!text) refuse(`its ${what} is missing`);
  return /^\d{1,15}$/.test(text) ? Number(text) : refuse(`its ${what} is not a number: "${text}"`);
}

/** Guest licences often count sockets, so they are kept. */
export function topology(cpus: number, coresPerSocket: number): { sockets: number; cores: number } {
  const cores = coresPerSocket > 0 && cpus % coresPerSocket === 0 ? coresPerSocket : cpus;
  return { sockets: cpus / cores || 1, cores };
}

export function guestSystem(description: string): Vmdef["os"] {
  return /(?<!dar)win|longhorn/i.test(description) ? "windows" : undefined;
}

/** See SourceFacts.isOtherSystem. */
export function isOtherSystem(description: string): boolean {
  return /bsd|solaris|darwin|mac ?os|netware|os\/?2|\bdos\b/i.test(description);
}

/**
 * Keeps drives on IDE, since their guest may have no other driver. They move to SATA with UEFI, which gets
 * the chipset q35, and if the controller has no room. CDs only stay beside disks.
 * @param drives with the bus that they had
 */
export function withUsableIde(drives: readonly ForeignDisk[], isUefi: boolean): readonly ForeignDisk[] {
  const onIde = drives.filter(({ bus }) => bus === DiskBus.ide);
  const disks = onIde.filter(({ device }) => device !== DiskDevice.cdrom);
  const staying = isUefi || disks.length === 0
    ? []
    : [...new Set([...disks, ...onIde])].slice(0, IDE_DRIVES_MAX);
  return drives.map((drive) =>
    onIde.includes(drive) && !staying.includes(drive) ? { ...drive, bus: DiskBus.sata } : drive
  );
}

/** VMware's and VirtualBox's names of guest systems say if they are for ARM: arm-ubuntu-64, Debian_arm64. */
export function guestArch(system: string): string | undefined {
  return /(^|[\s_])arm(-|_|32|64|[A-Z])/.test(system) ? "aarch64" : undefined;
}

/** The kinds of boot devices that a VM tried before its disks. */
function beforeDisks(order: readonly string[]): readonly string[] {
  const diskAt = order.findIndex((kind) => /^(hdd|(hard)?disk)$/i.test(kind));
  return diskAt < 0 ? order : order.slice(0, diskAt);
}

/**
 * A file cannot ask for network boot: anyone on the network could answer.
 * @param order the kinds of its boot devices
 */
export function bootLosses(order: readonly string[]): string[] {
  return beforeDisks(order).some((kind) => /^(ether)?net/i.test(kind))
    ? ["booting from the network first; --network-boot first keeps it"]
    : [];
}

/** The boot order of a VM that tried its CDs before its disks. @param order see {@link bootLosses} */
export function cdBootOrder(
  order: readonly string[],
  disks: readonly ForeignDisk[],
): Pick<Vmdef, "boot_order"> {
  const hasCd = disks.some(({ device }) => device === DiskDevice.cdrom);
  const isFirst = hasCd && beforeDisks(order).some((kind) => /^(cd|dvd)/i.test(kind));
  return isFirst ? { boot_order: ["cdrom0", "disk0"] } : {};
}

/** A model that virtxd lacks becomes an Intel NIC of its time, for which guests have a driver. */
export function nic(network: string, type: string, address: string): ImportedNic {
  const { virtio, e1000e, e1000 } = NetModel, digits = address.replace(/[:-]/g, "").toLowerCase();
  return {
    network,
    model: /virtio/i.test(type) ? virtio : /e1000e|vmxnet3/i.test(type) ? e1000e : e1000,
    mac: /^(?!0+$)[0-9a-f][02468ace][0-9a-f]{10}$/.test(digits) ? digits.replace(/..\B/g, "$&:") : "",
  };
}

/** Sorts addresses such as scsi0:10 by number. Those in `first` come first, in that order. */
export function byAddress(first: readonly string[]): (a: string, b: string) => number {
  const rank = (address: string) => first.includes(address) ? first.indexOf(address) : first.length;
  const padded = (address: string) => address.replace(/\d+/g, (digits) => digits.padStart(4, "0"));
  return (a, b) => rank(a) - rank(b) || Number(padded(a) > padded(b)) - Number(padded(a) < padded(b));
}
