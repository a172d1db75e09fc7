// SPDX-License-Identifier: GPL-2.0-or-later
import { isNew, isPoolPath, newPath } from "../../model/definition/new_paths.ts";
import { inNetworkPool, needsLease, supports } from "../../model/storage/disk_ref.ts";
import { DiskBus, DiskDevice, DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { AIO_MODES, DISK_CACHES } from "../../model/hardware.ts";
import { normaliseIscsi } from "../../model/storage/iscsi.ts";
import { DISK_MAX_MIB, DISK_RATE_MAX } from "../../model/limits.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import type { Disk } from "../../model/vm.ts";
import { given as givenOf } from "../../std/given.ts";
import { readChoice } from "./choices.ts";
import type { Field } from "./field.ts";
import type { Naming } from "./names.ts";

/** The properties of a disk that the user has given. */
export interface DiskDraft {
  readonly given: Partial<Disk>;
  /** The path of the pool that a new disk without a path is created in. */
  readonly pool?: string | undefined;
  readonly naming: Naming;
  readonly field: Field;
}

/** The keys of a disk, with their names in the API. */
const DISK_KEYS = {
  name: ["label"],
  id: [],
  origin: [],
  path: [],
  pool: [],
  size: [],
  device: [],
  bus: [],
  management: ["man"],
  provisioning: ["prov"],
  keep: [],
  skip_backup: ["skip-backup"],
  iops: [],
  bandwidth: [],
  discard: [],
  readonly: ["read-only"],
  cache: [],
  aio: ["io"],
  iothread: [],
  detect_zeroes: ["detect-zeroes"],
  serial: [],
  image: [],
  source: [],
  linked: [],
  backup: [],
} as const;

/** Reads a disk: its path, or a table. */
export function readDisk(field: Field): DiskDraft {
  if (typeof field.value === "string") {
    return { given: { path: normaliseIscsi(field.value) }, naming: field.naming, field };
  }
  const table = field.table(DISK_KEYS, "a path or a table such as {size: 20GiB}");
  const path = table?.get("path")?.text();
  const size = table?.get("size")?.size(0, DISK_MAX_MIB);
  const device = table?.get("device")?.word(DiskDevice);
  const bus = table?.get("bus")?.value === "virtio" ? DiskBus.virtioBlk : table?.get("bus")?.word(DiskBus);
  const man = table?.get("management")?.word(DiskManagement);
  const prov = table?.get("provisioning")?.word(DiskProvisioning);
  const iops = readLimit(table?.get("iops"), (limit) => limit.count());
  const bandwidth = readLimit(table?.get("bandwidth"), (limit) => limit.size(0, DISK_RATE_MAX));
  return {
    pool: readPool(table?.get("pool"), path),
    given: givenOf({
      label: table?.get("name")?.text(),
      id: table?.get("id")?.text() || undefined,
      ...{ path: path && normaliseIscsi(path), size, device, bus, man, prov, iops, bandwidth },
      keep: table?.get("keep")?.flag(),
      skip_backup: table?.get("skip_backup")?.flag(),
      discard: table?.get("discard")?.flag(),
      readonly: table?.get("readonly")?.flag(),
      cache: readChoice(table?.get("cache"), DISK_CACHES),
      aio: readChoice(table?.get("aio"), AIO_MODES),
      iothread: table?.get("iothread")?.flag(),
      detect_zeroes: table?.get("detect_zeroes")?.flag(),
      serial: table?.get("serial")?.text(),
      image: table?.get("image")?.text(),
      source: table?.get("source")?.text(),
      linked: table?.get("linked")?.flag() || undefined,
      backup: table?.get("backup")?.text(),
    }),
    naming: table?.naming ?? field.naming,
    field,
  };
}

/** 0 stands for none. */
export function readLimit(
  field: Field | undefined,
  read: (field: Field) => number | undefined,
): number | undefined {
  return field?.value === "none" ? 0 : field && read(field);
}

function readPool(field: Field | undefined, path: string | undefined): string | undefined {
  const pool = field?.text();
  if (pool === undefined || (path === undefined && isPoolPath(pool))) return pool;
  field?.refuse(
    path === undefined
      ? `must be the path of a pool as virtx storage list shows it, such as ${IMAGES_ROOT}/fast`
      : "must be left out if the disk has a path",
  );
}

/**
 * The default bus of each device. CD-ROMs and LUNs cannot be on virtio-blk, and all installers support SATA.
 */
const BUS_FOR: Readonly<Record<DiskDevice, DiskBus>> = {
  [DiskDevice.disk]: DiskBus.virtioBlk,
  [DiskDevice.cdrom]: DiskBus.sata,
  [DiskDevice.lun]: DiskBus.virtioScsi,
};

/**
 * Adds the defaults of a disk. An .iso image is a CD-ROM. A disk with a size is managed by virtxd, and
 * created thin unless it is a volume. A disk without a size already exists. virtxd does not manage it, so
 * that it never deletes it.
 */
export function completeDisk(given: Partial<Disk> & { readonly path: string }): Disk {
  const { path, size = 0, man } = given;
  const file = !needsLease(path);
  const device = given.device ?? (file && path.endsWith(".iso") ? DiskDevice.cdrom : DiskDevice.disk);
  const made = size > 0 && (file || supports(path, "create")) && device === DiskDevice.disk &&
    man !== DiskManagement.unmanaged;
  const usual = file || inNetworkPool(path) ? DiskProvisioning.thin : DiskProvisioning.thick;
  const prov = given.prov ?? (made ? usual : DiskProvisioning.none);
  return {
    ...givenOf({ id: given.id, label: given.label || undefined }),
    path,
    device,
    bus: given.bus ?? BUS_FOR[device],
    man: man ??
      (prov === DiskProvisioning.none && !given.keep ? DiskManagement.unmanaged : DiskManagement.managed),
    prov,
    size,
    ...(given.keep && { keep: true }),
    ...(given.skip_backup && { skip_backup: true }),
    ...(given.iops && { iops: given.iops }),
    ...(given.bandwidth && { bandwidth: given.bandwidth }),
    ...(given.discard && { discard: true }),
    ...(given.readonly && { readonly: true }),
    ...(given.cache && given.cache !== "none" && { cache: given.cache }),
    ...(given.aio && given.aio !== "auto" && { aio: given.aio }),
    ...(given.iothread === false && { iothread: false }),
    ...(given.detect_zeroes && { detect_zeroes: true }),
    ...(given.serial && { serial: given.serial }),
    ...givenOf({ image: given.image, source: given.source, linked: given.linked, backup: given.backup }),
  };
}

/** A disk in the API's format, in which missing properties are 0. */
function zeroDisk(given: Partial<Disk> & { readonly path: string }): Disk {
  return { device: 0, bus: 0, man: 0, prov: 0, size: 0, ...given };
}

/** A disk, and the names of its fields for the user. */
export interface NamedDisk {
  readonly disk: Disk;
  readonly naming: Naming;
}

/** Moves the OS disk to the front. It is the first disk that is no CD-ROM, or the first one if all are. */
export function osDiskFirst(disks: readonly NamedDisk[]): readonly NamedDisk[] {
  const position = Math.max(0, disks.findIndex(({ disk }) => disk.device !== DiskDevice.cdrom));
  return [...disks.slice(position, position + 1), ...disks.toSpliced(position, 1)];
}

/**
 * Adds the defaults of a VM's disks. New disks without a path get a free one.
 *
 * @param taken paths that are not free
 * @param sparse whether they are in the API's format
 */
export function completeDisks(
  drafts: readonly DiskDraft[],
  vmName: string,
  taken: Iterable<string>,
  sparse = false,
): readonly NamedDisk[] {
  const paths = new Set(taken);
  for (const { given } of drafts) if (given.path !== undefined) paths.add(given.path);
  return drafts.map(({ given, pool, naming, field }) => {
    const path = given.path ?? (sparse ? undefined : newPath(given, vmName, paths, pool)) ?? "";
    const empty = given.path === "" && given.device === DiskDevice.cdrom;
    if (path === "" && !empty && !field.faulty) {
      field.refuse(`must have a path${sparse ? "" : whyPath(given, vmName)}`);
    }
    paths.add(path);
    return { disk: sparse ? zeroDisk({ ...given, path }) : completeDisk({ ...given, path }), naming };
  });
}

function whyPath(given: Partial<Disk>, vmName: string): string {
  if (!isNew(given)) return ", or a size if it is a new disk";
  return `: none can be made from the VM's name ${JSON.stringify(vmName)}`;
}
