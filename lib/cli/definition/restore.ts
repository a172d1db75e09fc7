// SPDX-License-Identifier: GPL-2.0-or-later
/** The definitions that bring back what a backup or a template has. */
import type { BackupDisk } from "../../model/api.gen.ts";
import type { Backup } from "../../model/storage/backup.ts";
import { stemOf } from "../../model/definition/identity.ts";
import { inNetworkPool, supports } from "../../model/storage/disk_ref.ts";
import { DiskDevice, DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { type Image, IMAGE_FIELD } from "../../model/storage/image.ts";
import { SHARED_ROOT } from "../../model/paths.ts";
import { allDisks, type Disk, isWritten, type Vmdef } from "../../model/vm.ts";
import { volumeName } from "../../model/storage/volume.ts";
import { shared, withOwnIdentity } from "../../model/definition/second_vm.ts";
import { directoryIn, newPath } from "../../model/definition/new_paths.ts";
import { completeDisk } from "./disks.ts";

/**
 * A new VM with the disks of a backup. Those that the backup lacks are left out.
 * @param name undefined for a VM that was deleted: it gets its name and its addresses back
 * @throws VirtxError invalid
 */
export function restoredDefinition(
  backup: Backup,
  name: string | undefined,
  pool?: string,
  exclude: readonly string[] = [],
): Vmdef {
  const { vmdef } = backup;
  const known = allDisks(vmdef).filter((disk) =>
    !isWritten(disk) || backup.disks.some(({ path }) => path === disk.path)
  );
  // Other tools may have given the guest a disk that its definition lacks.
  const others = backup.disks.filter(({ path }) => known.every((disk) => disk.path !== path));
  const all = [...known, ...others.map(({ path }) => completeDisk({ path }))];
  const disks = all.filter(({ path }) => !exclude.includes(path)).map((disk) => {
    const saved = backup.disks.find(({ path }) => path === disk.path);
    return saved === undefined ? disk : restored(disk, backup, saved);
  });
  // The disks have gone back in time.
  const same = { ...vmdef, genid: vmdef.genid && "auto" };
  return withNewFiles(name === undefined ? same : withOwnIdentity(vmdef, name), disks, pool);
}

/**
 * A VM with new files in the place of those of its disks that a backup has.
 * A disk that was removed from it is attached again.
 * @param wanted disks to attach even if the VM has others that may be the same under a new name
 * @throws VirtxError conflict: it is not clear which disk is meant, or that is on a block device
 */
export function withRestoredDisks(
  def: Vmdef,
  backup: Backup,
  pool?: string,
  exclude: readonly string[] = [],
  wanted: readonly string[] = [],
): Vmdef {
  const disks = [...allDisks(def)], then = allDisks(backup.vmdef);
  const places = then.map((disk) => positionOf(disk, disks, backup));
  const hasOthers = disks.some((disk, at) => isWritten(disk) && !places.includes(at));
  for (const saved of backup.disks.filter(({ path }) => !exclude.includes(path))) {
    const named = positionOf(saved, allDisks(def), backup);
    const isAdded = named < 0 && (!hasOthers || wanted.includes(saved.path));
    const disk = isAdded
      ? then.find(({ path }) => path === saved.path) ?? completeDisk({ path: saved.path })
      : disks[named];
    const isFile = supports(disk?.path ?? "", "copy");
    if (disk === undefined || !isFile && !isAdded) {
      const why =
        `it is not clear which of its files is disk ${saved.path}; restore the backup as a new VM ` +
        `(--name), ${named < 0 ? "add it as another disk (--disk), " : ""}or --exclude it`;
      throw new VirtxError("conflict", `Cannot restore VM "${def.name}" in place: ${why}`);
    }
    const directory = pool === undefined && isFile
      ? disk.path.replace(/\/[^/]*$/, "")
      : directoryIn(pool ?? SHARED_ROOT, def.name);
    // Browsers have no randomUUID without TLS.
    const id = Math.floor(Math.random() * 0x10000).toString(16).padStart(4, "0");
    const suffix = `restored-${id}.${disk.path.endsWith(".raw") ? "raw" : "qcow2"}`;
    const number = Number(/disk(\d+)(\.\w+)?$/.exec(disk.path)?.[1] ?? backup.disks.indexOf(saved));
    const path = inNetworkPool(directory)
      ? `${pool ?? directory}/${
        volumeName(def.name, number).replace(/(?=disk\d+$)/, suffix.replace(/\w+$/, ""))
      }`
      : `${directory}/${stemOf(disk.path)}.${suffix}`;
    const copy = { ...restored(disk, backup, saved), path };
    if (isAdded) disks.push(copy);
    else disks[named] = { ...copy, source: disk.path };
  }
  // A system disk that comes back boots first again.
  const system = disks.findIndex((disk) => disk.backup?.endsWith("/0") && !disk.source);
  if (system > 0 && backup.disks[0]?.path === then[0]?.path && !hasOthers) {
    disks.unshift(...disks.splice(system, 1));
  }
  const [osdisk = def.osdisk, ...others] = disks;
  return { ...def, genid: def.genid && "auto", osdisk, disks: others };
}

/** Ejects or detaches the CDs and shared disks with these paths. */
export function withoutMedia(def: Vmdef, paths: readonly string[]): Vmdef {
  const [osdisk = def.osdisk, ...disks] = allDisks(def).flatMap((disk): Disk[] => {
    if (!paths.includes(disk.path)) return [disk];
    const empty = { path: "", man: DiskManagement.unmanaged, prov: DiskProvisioning.none, size: 0 };
    return disk.device === DiskDevice.cdrom ? [{ ...disk, ...empty }] : [];
  });
  return { ...def, osdisk, disks };
}

/** A new VM from a template. @throws VirtxError invalid: the image is none */
export function templateDefinition({ name: template, vmdef }: Image, name: string, pool?: string): Vmdef {
  if (vmdef === undefined) {
    throw new VirtxError("invalid", `Image ${template} is no template; use it by --image`);
  }
  const disks = allDisks(vmdef).map((disk) => disk.image === undefined ? disk : asNewFile(disk));
  const custom = [...vmdef.custom.filter((field) => field.name !== IMAGE_FIELD), {
    name: IMAGE_FIELD,
    value: template,
  }];
  return withNewFiles({ ...withOwnIdentity(vmdef, name), custom }, disks, pool);
}

/** Links the disks that are made from images to them. @throws VirtxError invalid: there is none */
export function withLinkedDisks(def: Vmdef): Vmdef {
  if (allDisks(def).every(({ image }) => image === undefined)) {
    throw new VirtxError("invalid", "--linked needs --template or --image");
  }
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk) =>
    disk.image ? { ...disk, linked: true } : disk
  );
  return { ...def, osdisk, disks };
}

/**
 * Which of a VM's disks is the one in a backup. -1 unless that is certain. A restore has given the file
 * another name since, and a move another directory.
 */
function positionOf(saved: Pick<BackupDisk, "path">, disks: readonly Disk[], { vmdef }: Backup): number {
  const keys = [
    (path: string) => path,
    (path: string) => path.replace(/\.restored-[0-9a-f]{4}(?=\.[^.]+$)/, ""),
    stemOf,
  ];
  for (const keyOf of keys) {
    const isAlike = ({ path, device }: Disk) =>
      device !== DiskDevice.cdrom && keyOf(path) === keyOf(saved.path);
    const isUnique = [disks, allDisks(vmdef)].every((all) => all.filter(isAlike).length <= 1);
    if (isUnique && disks.some(isAlike)) return disks.findIndex(isAlike);
  }
  return -1;
}

function restored(disk: Disk, { vm, name, disks }: Backup, saved: BackupDisk): Disk {
  const size = Math.ceil(saved.bytes / 2 ** 20);
  return { ...asNewFile(disk), size, backup: `${vm}/${name}/${disks.indexOf(saved)}` };
}

function asNewFile(disk: Disk): Disk {
  return { ...disk, device: DiskDevice.disk, man: DiskManagement.managed, prov: DiskProvisioning.thin };
}

/** Gives each disk that is written to or restored a new file in the directory of the VM. */
function withNewFiles(def: Vmdef, all: readonly Disk[], pool: string | undefined): Vmdef {
  const taken = new Set<string>();
  const [osdisk = def.osdisk, ...disks] = all.map((disk) => {
    if (!isWritten(disk) && disk.backup === undefined) return shared(disk);
    const path = newPath(disk, def.name, taken, pool);
    if (path === undefined) {
      throw new VirtxError("invalid", `No directory can have the name ${JSON.stringify(def.name)}`);
    }
    taken.add(path);
    return { ...disk, path };
  });
  return { ...def, osdisk, disks };
}
