// SPDX-License-Identifier: GPL-2.0-or-later
import { inNetworkPool, isHostFile, supports } from "../storage/disk_ref.ts";
import { DiskBus, DiskDevice, DiskManagement, DiskProvisioning } from "../enums.ts";
import { parseBackupId } from "../storage/backup.ts";
import { imageNameProblem, imagePart, ISO_ROOT } from "../storage/image.ts";
import { iscsiProblem, isIscsi } from "../storage/iscsi.ts";
import { DISK_MAX_MIB, DISK_RATE_MAX } from "../limits.ts";
import { networkVolumeProblem } from "../network_pool.ts";
import { inOva, isImportedCd, isImportedFile } from "../storage/ova.ts";
import { DEVICES_ROOT, IMAGES_ROOT, isBelow, isOwn, OWN_DIRECTORY, SEEDS_ROOT } from "../paths.ts";
import { type Issues, pathProblem } from "../rules.ts";
import { isSnapshotFile } from "../storage/snapshot.ts";
import { type Disk, isCopy, ownsStorage } from "../vm.ts";
import { isValidVolume, isVolume, VOLUME_RULE } from "../storage/volume.ts";
import { msg, safe } from "../message.ts";
import { IF_OVERLAY } from "../storage/libvirt_snapshots.ts";

/** Checks one disk. `at` is its path in the definition, such as `disks[2]`. */
export function validateDisk(issues: Issues, at: string, disk: Disk): void {
  issues.range(`${at}.size`, disk.size, 0, DISK_MAX_MIB);
  for (const limit of ["iops", "bandwidth"] as const) {
    issues.range(`${at}.${limit}`, disk[limit] ?? 0, 0, DISK_RATE_MAX);
  }
  const rule = "must be at most 20 of A-Z a-z 0-9 _ . + -"; // virtio-blk shows no more
  issues.check(/^[\w.+-]{0,20}$/.test(disk.serial ?? ""), `${at}.serial`, rule);
  issues.check(
    !disk.serial || disk.device !== DiskDevice.lun,
    `${at}.serial`,
    "must be empty: a LUN has its own",
  );
  const isCached = (disk.cache ?? "none") !== "none";
  issues.check(!isCached || disk.device !== DiskDevice.lun, `${at}.cache`, "must be none for a LUN");
  issues.check(
    disk.aio !== "native" || !isCached || disk.cache === "directsync",
    `${at}.aio`,
    "can only be native with the cache none or directsync",
  );
  issues.check(
    disk.iothread !== false || disk.bus === DiskBus.virtioBlk,
    `${at}.iothread`,
    "can only be off on virtio-blk",
  );
  issues.check(
    !disk.readonly || (disk.device === DiskDevice.disk && disk.bus !== DiskBus.sata),
    `${at}.readonly`,
    "is only for a disk (0) that is not on sata",
  );
  issues.check(!disk.readonly || disk.bus !== DiskBus.ide, `${at}.readonly`, "is not for a disk on ide");
  // Only files are locked, so that no guest writes while others read.
  issues.check(!disk.readonly || isBelow(disk.path, IMAGES_ROOT), `${at}.readonly`, "is only for a file");
  validateDevice(issues, at, disk);
  if (isImportedCd(disk)) {
    issues.report(`${at}.source`, pathProblem(disk.source ?? ""));
    // Otherwise it could pose as an image, or as an ISO that an administrator offers.
    const isNamed = isImportedFile(disk.path) && !isBelow(disk.path, ISO_ROOT);
    issues.check(isNamed, `${at}.path`, `must be named like cd0.iso, outside ${ISO_ROOT}`);
  } else if (isCopy(disk)) validateCopy(issues, at, disk);
  // without a medium
  if (disk.path === "" && disk.device === DiskDevice.cdrom) return validateProvisioning(issues, at, disk);
  if (isIscsi(disk.path)) return validateIscsi(issues, at, disk);
  if (inNetworkPool(disk.path)) return validateNetworkVolume(issues, at, disk);
  if (isVolume(disk.path)) return validateVolume(issues, at, disk);
  const sound = issues.report(`${at}.path`, pathProblem(disk.path));
  if (sound && validatePlace(issues, `${at}.path`, disk.path)) {
    validateKind(issues, at, disk);
    validateProvisioning(issues, at, disk);
  }
}

/** Only image files and volumes are copied, into ones that virtxd creates. */
function validateCopy(issues: Issues, at: string, disk: Disk): void {
  const { image, source, path, prov, size } = disk;
  const isMovedIn = isHostFile(source) && disk.backup === undefined; // only its host knows its size
  issues.check(
    size > 0 || isMovedIn,
    `${at}.size`,
    "is required for a copy, and must be at least the size of the source",
  );
  const field = `${at}.${image === undefined ? "source" : "image"}`;
  issues.check(image === undefined || source === undefined, field, "cannot be combined with a source");
  const isLinkable = image !== undefined && (path.endsWith(".qcow2") || inNetworkPool(path)) &&
    prov === DiskProvisioning.thin;
  issues.check(!disk.linked || isLinkable, `${at}.linked`, "is only for a thin .qcow2 file with an image");
  if (disk.backup !== undefined) {
    const rule = "must be <uuid of a VM>/<name of its backup>/<position of the disk>, without an image";
    issues.check(parseBackupId(disk.backup) !== undefined && image === undefined, `${at}.backup`, rule);
  }
  if (image !== undefined) issues.report(field, imageNameProblem(imagePart(image).name));
  else if (source !== undefined && inNetworkPool(source)) issues.report(field, networkVolumeProblem(source));
  else if (source !== undefined && isVolume(source)) issues.check(isValidVolume(source), field, VOLUME_RULE);
  else if (
    source !== undefined &&
    issues.report(field, pathProblem(isMovedIn ? source.replace(/^\/?/, "/") : source))
  ) {
    // A restore only replaces its source.
    const isReadable = disk.backup !== undefined || /\.(qcow2|raw)$/.test(source) || !!inOva(source);
    const rule = `must be a .qcow2 or .raw file below ${IMAGES_ROOT}`;
    const isInPool = isBelow(source, IMAGES_ROOT);
    issues.check(isInPool && isReadable || isMovedIn, field, isInPool ? `${rule}; ${IF_OVERLAY}` : rule);
  }
  issues.check(
    ownsStorage(disk) && prov !== DiskProvisioning.none && supports(path, "copy"),
    field,
    `is only for a managed disk that is provisioned as a file below ${IMAGES_ROOT}`,
  );
}

/** An iSCSI disk exists already, and virtxd never writes to it. */
function validateIscsi(issues: Issues, at: string, { path, device, man, prov }: Disk): void {
  issues.report(`${at}.path`, iscsiProblem(path));
  issues.check(device !== DiskDevice.cdrom, `${at}.path`, "must be a .iso file for a CD-ROM");
  const why = "for an iSCSI disk: only its target creates and deletes it";
  issues.check(man === DiskManagement.unmanaged, `${at}.man`, `must be unmanaged (0) ${why}`);
  issues.check(prov === DiskProvisioning.none, `${at}.prov`, `must be none (0) ${why}`);
}

/** A volume is created like a file, but always has all its blocks. */
function validateVolume(issues: Issues, at: string, { path, device, man, prov }: Disk): void {
  issues.check(isValidVolume(path), `${at}.path`, VOLUME_RULE);
  issues.check(device === DiskDevice.disk, `${at}.device`, "must be disk (0) for a volume");
  issues.check(prov !== DiskProvisioning.thin, `${at}.prov`, "must not be thin: a volume has all its blocks");
  issues.check(
    prov === DiskProvisioning.none || man === DiskManagement.managed,
    `${at}.man`,
    "must be managed (1) for a disk that is to be provisioned",
  );
}

function validateNetworkVolume(issues: Issues, at: string, disk: Disk): void {
  const where = "in a network pool";
  issues.report(`${at}.path`, networkVolumeProblem(disk.path));
  issues.check(disk.device === DiskDevice.disk, `${at}.device`, `must be disk (0) ${where}`);
  issues.check(disk.prov !== DiskProvisioning.thick, `${at}.prov`, `must be thin ${where}`);
  // qemu-img would parse a stranger's file while it has the network and the pool's key.
  const isImported = disk.backup === undefined && inOva(disk.source ?? "") !== undefined;
  issues.check(!isImported, `${at}.path`, msg`must be a file for an import; then use [virtx vm move-disk]`);
  validateProvisioning(issues, at, disk);
}

/** Checks that the bus supports the device. */
function validateDevice(issues: Issues, at: string, { device, bus }: Disk): void {
  const scsi = bus === DiskBus.virtioScsi || bus === DiskBus.scsi;
  issues.check(
    device !== DiskDevice.lun || scsi,
    `${at}.bus`,
    "must be virtio-scsi (1) or scsi (3) for a LUN",
  );
  issues.check(
    device !== DiskDevice.cdrom || bus !== DiskBus.virtioBlk,
    `${at}.bus`,
    "must not be virtio-blk (0) for a CD-ROM: it has no removable media",
  );
}

/** Checks that the path is in a place where disks may be (on-disk-format.md). */
function validatePlace(issues: Issues, field: string, path: string): boolean {
  if (isBelow(path, DEVICES_ROOT)) return true;
  return issues.check(
    isBelow(path, IMAGES_ROOT) || !path.endsWith(".iso"),
    field,
    msg`must be below ${
      safe(IMAGES_ROOT)
    }; add the ISO with [virtx image add], and then use the image's name`,
  ) && issues.check(
    isBelow(path, IMAGES_ROOT) && /[^/]\.(qcow2|raw|iso)$/.test(path),
    field,
    `must be a .qcow2, .raw or .iso file below ${IMAGES_ROOT}, a block device below ${DEVICES_ROOT}, or iscsi://portal/target/lun`,
  ) && issues.check(
    path !== SEEDS_ROOT && !isBelow(path, SEEDS_ROOT),
    field,
    `must not be below ${SEEDS_ROOT}: cloud-init seeds are kept there`,
  ) && issues.check(
    !isOwn(path),
    field,
    `must not be below a directory called ${OWN_DIRECTORY}, which is kept for virtxd itself`,
  ) && issues.check(!isSnapshotFile(path), field, "must not be named like the files of snapshots");
}

/** Checks that the path can serve as the device. */
function validateKind(issues: Issues, at: string, { path, device }: Disk): void {
  const iso = path.endsWith(".iso") && !isBelow(path, DEVICES_ROOT);
  if (device === DiskDevice.lun) {
    issues.check(isBelow(path, DEVICES_ROOT), `${at}.path`, `must be below ${DEVICES_ROOT} for a LUN`);
  } else if (device === DiskDevice.cdrom) {
    issues.check(iso, `${at}.path`, "must be a .iso file for a CD-ROM");
  } else {
    issues.check(!iso, `${at}.path`, "must not be a .iso file unless the device is a CD-ROM (1)");
  }
}

/**
 * Only files can be created, and ISO images are never managed. If prov is none or size is 0, the image must
 * exist. The prototype wipes a LUN that has a prov; virtxd does so only with --wipe-luns.
 */
function validateProvisioning(issues: Issues, at: string, { path, device, man, prov }: Disk): void {
  if (device === DiskDevice.cdrom) {
    issues.check(man === DiskManagement.unmanaged, `${at}.man`, "must be unmanaged (0) for a CD-ROM");
  }
  if (prov === DiskProvisioning.none) return;
  issues.check(
    device === DiskDevice.lun || (device === DiskDevice.disk && !isBelow(path, DEVICES_ROOT)),
    `${at}.prov`,
    "must be none (0) for anything but a LUN, or a disk in a .qcow2 or .raw file: only those can be provisioned",
  );
  issues.check(
    man === DiskManagement.managed,
    `${at}.man`,
    "must be managed (1) for a disk that is to be provisioned",
  );
}
