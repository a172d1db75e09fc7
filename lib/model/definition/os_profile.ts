// SPDX-License-Identifier: GPL-2.0-or-later
/** What a guest OS needs of its hardware. The API, flags, files and forms take their defaults here. */
import { DiskBus, DiskDevice, Firmware, NetModel } from "../enums.ts";
import type { FieldIssue } from "../error.ts";
import { allDisks, type Disk, vcpus, type Vmdef } from "../vm.ts";
import type { Loose } from "./normalise.ts";

/** The least that an installer accepts. It also wants Secure Boot and a TPM, and has no virtio drivers. */
export interface OsProfile {
  readonly cpus: number;
  readonly memoryMiB: number;
  readonly diskMiB: number;
}

export const WINDOWS_11: OsProfile = { cpus: 2, memoryMiB: 4_096, diskMiB: 65_536 };

/** `windows` has none, because scripts rely on the hardware that it has always got. */
export function profileOf(os: unknown): OsProfile | undefined {
  return os === "windows11" ? WINDOWS_11 : undefined;
}

export function isWindows(os: unknown): boolean {
  return os === "windows" || os === "windows11";
}

/** The bus for another disk of Windows. A guest that boots from virtio has that driver. */
export function windowsBus(osDiskBus?: DiskBus | null): DiskBus {
  return osDiskBus === DiskBus.virtioBlk || osDiskBus === DiskBus.virtioScsi ? osDiskBus : DiskBus.sata;
}

/** Whether a disk has a setting that SATA lacks. It then keeps the usual default. */
export function needsVirtio(disk: Loose<Disk>): boolean {
  return disk?.readonly === true || disk?.iothread === false;
}

/** The model for another NIC of Windows. */
export function windowsNicModel(firstNicModel?: NetModel | null): NetModel {
  return firstNicModel ?? NetModel.e1000e;
}

/**
 * Fills in what a request leaves out. Answers omit a TPM and Secure Boot that are off, and clients send them
 * back. So those two only come with the default firmware.
 */
export function withProfile(def: Loose<Vmdef>): Loose<Vmdef> {
  const profile = profileOf(def?.os);
  if (!def || !isWindows(def.os)) return def;
  const genid = def.genid ?? "auto"; // see generation_id.ts
  if (!profile) return { ...def, genid };
  const withBus = (disk: Loose<Disk>): Loose<Disk> => {
    if (disk?.device === DiskDevice.lun || needsVirtio(disk)) return disk;
    const usual = disk?.device === DiskDevice.cdrom ? DiskBus.sata : windowsBus(def.osdisk?.bus);
    return { ...disk, bus: disk?.bus ?? usual };
  };
  const { nodes, sockets, cores, threads } = def.cpudef ?? {};
  return {
    ...def,
    ...!(nodes || sockets || cores || threads) && { cpudef: { ...def.cpudef, cores: profile.cpus } },
    ...def.firmware === undefined &&
      { firmware: Firmware.uefi, secure_boot: def.secure_boot ?? true, tpm: def.tpm ?? true },
    genid,
    osdisk: withBus(def.osdisk),
    disks: def.disks?.map(withBus),
    nets: def.nets?.map((net) =>
      net?.queues ? net : ({ ...net, model: net?.model ?? windowsNicModel(def.nets?.[0]?.model) })
    ),
  };
}

/**
 * What Windows will miss, as far as that is new.
 * @param def has its kept settings
 */
export function windowsWarnings(def: Vmdef, old?: Vmdef): readonly FieldIssue[] {
  const { source, backup, image } = def.osdisk;
  const isInstalled = !old && Boolean(source ?? backup ?? image);
  if (!isWindows(def.os) || isInstalled) return [];
  const gained = (list: (def: Vmdef) => readonly string[], before?: Vmdef): string =>
    list(def).filter((item) => !before || !list(before).includes(item)).join(", ");
  const hasProfile = profileOf(def.os) !== undefined;
  const unmet = (hasProfile || !old) && gained(unmetNeeds, old?.os === def.os ? old : undefined);
  const undriven = gained(virtioDevices, old);
  return [
    unmet && `Windows 11 needs ${unmet}${hasProfile ? "" : "; --os windows11 provides that"}`,
    undriven &&
    `Windows needs the virtio-win drivers for its ${undriven}; bus=sata and model=e1000e need none`,
  ].flatMap((message) => message ? { field: "vmdef.os", message } : []);
}

function unmetNeeds({ secure_boot, tpm, cpudef, memory, osdisk }: Vmdef): readonly string[] {
  const { cpus, memoryMiB, diskMiB } = WINDOWS_11;
  const isSmall = osdisk.device === DiskDevice.disk && osdisk.size > 0 && osdisk.size < diskMiB;
  return [
    !secure_boot && "Secure Boot",
    !tpm && "a TPM",
    (cpudef.online || vcpus(cpudef)) < cpus && `${cpus} vCPUs`,
    memory.total < memoryMiB && `${memoryMiB / 1_024} GiB of memory`,
    isSmall && `a disk of ${diskMiB / 1_024} GiB`,
  ].filter((need) => need !== false);
}

function virtioDevices(def: Vmdef): readonly string[] {
  const buses = allDisks(def).map(({ bus }) => bus);
  return [
    buses.includes(DiskBus.virtioBlk) && "virtio disk",
    buses.includes(DiskBus.virtioScsi) && "virtio-scsi disk",
    def.nets.some(({ model }) => model === NetModel.virtio) && "virtio NIC",
  ].filter((device) => device !== false);
}
