// SPDX-License-Identifier: GPL-2.0-or-later
/** The disks that a replica gets as a VM of this cluster. */
import {
  fileName,
  newPath,
  parentOf,
  poolRoot,
  vmDirectory,
} from "../../../../model/definition/new_paths.ts";
import { validateDisk } from "../../../../model/definition/validate_disk.ts";
import { DiskBus, DiskDevice, DiskManagement, DiskProvisioning } from "../../../../model/enums.ts";
import { errorMessage, ignoring, VirtxError } from "../../../../model/error.ts";
import { isBelow, VARIABLES_ROOT } from "../../../../model/paths.ts";
import { Issues } from "../../../../model/rules.ts";
import { ISO_ROOT } from "../../../../model/storage/image.ts";
import { allDisks, type Disk, isWritten, type Vmdef } from "../../../../model/vm.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import { type Departure, type Past, wasOmitted, withId } from "../../model/departure.ts";
import type { Point, ReplicaDisk } from "../../model/points.ts";
import { mapped } from "../../model/settings.ts";
import { filePools, poolOf, type Site } from "../common/site.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";

const NO_MEDIUM = { path: "", man: DiskManagement.unmanaged, prov: DiskProvisioning.none, size: 0 } as const;
const NEW_DISK = {
  device: DiskDevice.disk,
  bus: DiskBus.virtioBlk,
  man: DiskManagement.managed,
  prov: DiskProvisioning.thin,
  size: 0,
} as const;

/**
 * A free path for each disk, by its key: the one that it had here, or else the one that it has at the source,
 * or else one in the VM's directory.
 * @throws VirtxError conflict
 */
export async function choosePaths(
  site: Site,
  { vm, name, isRenamed }: { readonly vm: string; readonly name: string; readonly isRenamed: boolean },
  { disks }: Point,
  departure: Departure | undefined,
): Promise<Record<string, string>> {
  const { pools } = site.storage;
  const paths = new Map<string, string>();
  const tried = new Set<string>();
  const take = async ({ key, pool }: ReplicaDisk, path: string | undefined): Promise<void> => {
    if (path === undefined || paths.has(key) || tried.has(path) || poolOf(site, path) !== pool) return;
    tried.add(path);
    // Another host may have a pool there.
    if (parentOf(path) !== pool && await pools.isMountPoint(parentOf(path))) return;
    if (isValidPath(path) && await isFree(site, vm, path)) paths.set(key, path);
  };
  const ifPlain = (path: string, pool: string): string | undefined => isPlain(path, pool) ? path : undefined;
  // One preference at a time, so that a new disk never takes the former path of another one.
  for (const disk of disks.filter(({ key, pool }) => mapped(departure?.diskPools ?? {}, key) === pool)) {
    await take(disk, withId(departure?.disks, disk.key)?.path);
  }
  for (const disk of isRenamed ? [] : disks) await take(disk, ifPlain(disk.path, disk.pool));
  for (const disk of disks) {
    const directory = vmDirectory(name, disk.pool, await pools.takenFor(name, disk.pool));
    await take(disk, ifPlain(`${directory}/${fileName(disk.path)}`, disk.pool));
  }
  for (const { key, pool } of disks) {
    const mountPoints = await pools.takenFor(name, pool);
    while (!paths.has(key)) {
      const path = newPath(
        { size: 1 },
        isRenamed ? name : name.replaceAll("/", "-"),
        tried.union(mountPoints),
        pool,
      );
      if (path === undefined) {
        throw new VirtxError("conflict", `no directory can be called "${name}"; use --name`);
      }
      tried.add(path);
      if (!await site.storage.files.exists(path)) paths.set(key, path);
    }
  }
  return Object.fromEntries(paths);
}

/** A disk can only get its former path if its replica is in that pool, whatever the reversed map says. */
export function inFormerPools<Wanted extends { readonly key: string; readonly pool?: string | undefined }>(
  site: Site,
  disks: readonly Wanted[],
  departure: Departure | undefined,
): readonly Wanted[] {
  return disks.map((disk) => {
    const pool = mapped(departure?.diskPools ?? {}, disk.key);
    return pool !== undefined && filePools(site).includes(pool) ? { ...disk, pool } : disk;
  });
}

/** A remote must not place a file in a hidden directory, or create the mount point of one of its pools. */
function isPlain(path: string, pool: string): boolean {
  const root = `${poolRoot(pool)}/`;
  return path.startsWith(root) && /^([^./][^/]*\/)?[^./][^/]*$/.test(path.slice(root.length)) &&
    !isBelow(path, VARIABLES_ROOT);
}

function isValidPath(path: string): boolean {
  const issues = new Issues();
  validateDisk(issues, "disk", { ...NEW_DISK, path });
  return path.endsWith(".qcow2") && issues.found.length === 0;
}

async function isFree({ storage, owners }: Site, vm: string, path: string): Promise<boolean> {
  return await storage.files.exists(path).catch(ignoring("invalid")) === false &&
    await owners.recorded(path, vm) === undefined;
}

/**
 * The replicated disks, and the CDs and read-only disks that this cluster has for the VM.
 * @param files the paths here, by those at the source
 */
export async function arrivingDisks(
  site: Site,
  { vm, sent, point }: { readonly vm: string; readonly sent: Vmdef; readonly point: Point },
  files: ReadonlyMap<string, string>,
  past: Past,
): Promise<{ readonly disks: readonly Disk[]; readonly warnings: readonly string[] }> {
  const formerDisks = past.departure?.disks ?? [];
  const stayed = formerDisks.filter((disk) => disk.path !== "" && !isWritten(disk));
  const disks: Disk[] = [];
  const warnings: string[] = [];
  for (const disk of disksAt(sent, point)) {
    const replica = point.disks.find(({ path }) => path === disk.path);
    // These are the only files of this cluster that a remote's definition may name.
    const isAllowed = isBelow(disk.path, ISO_ROOT) ||
      !isWritten(disk) && stayed.some(({ path }) => path === disk.path);
    if (replica) {
      const path = files.get(disk.path) ?? "";
      const former = withId(formerDisks, replica.key);
      const { man, prov } = past.omitted === undefined && former ? former : disk;
      disks.push({ ...disk, device: DiskDevice.disk, man, prov, path, size: toMiB(replica.bytes) });
      if (former && former.path !== path) {
        warnings.push(
          `disk ${quoteIfNeeded(former.path)} returns as ${
            quoteIfNeeded(path)
          }: its path is taken, or in another pool`,
        );
      }
    } else if (disk.path === "" || isAllowed && await isReadable(site, vm, disk.path)) {
      disks.push(disk);
    } else {
      if (disk.device === DiskDevice.cdrom) disks.push({ ...disk, ...NO_MEDIUM });
      warnings.push(`${quoteIfNeeded(disk.path)} is left out: it is not replicated`);
    }
  }
  for (const former of stayed.filter((disk) => wasOmitted(past, disk))) {
    const drive = withId(disks, former.id);
    const isLacking = former.device === DiskDevice.cdrom ? drive?.path === "" : drive === undefined;
    if (!isLacking || disks.some(({ path }) => path === former.path)) continue;
    if (!await isReadable(site, vm, former.path)) {
      warnings.push(
        `${quoteIfNeeded(former.path)} is not attached again: it is gone, or another VM writes to it`,
      );
    } else if (drive) disks[disks.indexOf(drive)] = { ...drive, path: former.path };
    else disks.splice(formerDisks.indexOf(former), 0, former);
  }
  return { disks, warnings };
}

async function isReadable({ storage, owners }: Site, vm: string, path: string): Promise<boolean> {
  return await storage.files.exists(path).catch(ignoring("invalid")) === true &&
    await owners.recorded(path, vm) === undefined;
}

/** The disks of the definition, and those that only the guest had. */
function disksAt(def: Vmdef, point: Point): readonly Disk[] {
  const defined = allDisks(def);
  const plugged = point.disks.filter(({ path }) => defined.every((disk) => disk.path !== path));
  return [...defined, ...plugged.map(({ path }) => ({ ...NEW_DISK, path }))];
}

/** Replicas are sparse. A lack of space is no reason to leave the VM down, so this returns warnings. */
export async function allocateThickDisks({ storage }: Site, def: Vmdef): Promise<readonly string[]> {
  const warnings: string[] = [];
  for (
    const disk of allDisks(def).filter((disk) => isWritten(disk) && disk.prov === DiskProvisioning.thick)
  ) {
    await storage.layers.allocate(disk.path).catch((error) =>
      warnings.push(
        `the space of the thick disk ${quoteIfNeeded(disk.path)} is not reserved: ${errorMessage(error)}`,
      )
    );
  }
  return warnings;
}
