// SPDX-License-Identifier: GPL-2.0-or-later
import { basename, dirname } from "node:path/posix";
import type { Core } from "../../../daemon/feature.ts";
import { readMark } from "../../../domain_xml/marks.ts";
import { parseAllDisks } from "../../../domain_xml/parse.ts";
import { heldDisks } from "../../../domain_xml/writable_disks.ts";
import { ifReadable } from "../../../domain_xml/xml/if_readable.ts";
import type { HostDirectory } from "../../../model/api.gen.ts";
import { DRY_RUN, type Mode } from "../../../model/dry_run.ts";
import { VirtxError } from "../../../model/error.ts";
import { IMAGES_ROOT, isBelow, OWN_DIRECTORY, SHARED_ROOT } from "../../../model/paths.ts";
import { isWritten } from "../../../model/vm.ts";
import { poolNameProblem } from "../../../model/storage/pool.ts";
import { onStorage } from "../../../posix/storage_error.ts";
import { removePoolUnit } from "../../../setup/mount_unit.ts";
import { Systemd } from "../../../setup/systemd.ts";
import type { FaultHook } from "../../../std/fault.ts";
import { KeyedMutex } from "../../../std/mutex.ts";
import { IMAGE_DIRECTORY_MODE } from "../../../storage/image_files.ts";
import { type AdoptedDirectory, directoryProblem, LIBVIRT_IMAGES } from "../model/directory.ts";
import { type MessageLike, msg } from "../../../model/message.ts";
import type { AdoptedDisks } from "./disks.ts";
import { adoptedDirectories, hasUnit, mount, unmount, writeUnit } from "./mount_units.ts";
import { hostDisks, isSameFile } from "./plan.ts";
import { quoteIfNeeded } from "../../../std/quote.ts";

/** `vms` are those to import next, or those that an undo has changed. */
export type DirectoryChange = HostDirectory & { readonly warnings: readonly MessageLike[] };

/**
 * The directories in which this host's libvirt has disks. Repeating an interrupted change finishes it.
 *
 * Fault points: `adoption.` and `recorded`, `unmounted`.
 */
export class Directories {
  readonly #lock = new KeyedMutex();

  constructor(
    private readonly core: Core,
    private readonly disks: AdoptedDisks,
    private readonly fault: FaultHook | undefined,
  ) {}

  async list(): Promise<readonly HostDirectory[]> {
    const adopted = await adoptedDirectories();
    const items = new Map(
      adopted.map(({ directory, pool }) => [directory, { pool, vms: new Set<string>() }]),
    );
    for (const { uuid, xml = "" } of [...this.core.monitor.domains()]) {
      if (!ifReadable(() => parseAllDisks(xml))) continue;
      const disks = await onStorage("Cannot find the disks of VMs", () => hostDisks(this.core, xml));
      for (const { file } of disks.filter(isWritten)) {
        const directory = adopted.find((one) => isBelow(file, one.directory))?.directory ?? dirname(file);
        const item = items.get(directory) ?? { pool: "", vms: new Set() };
        item.vms.add(uuid);
        if (!directoryProblem(directory)) items.set(directory, item);
      }
    }
    return Array.from(items, ([directory, { pool, vms }]) => ({ directory, pool, vms: [...vms].sort() }))
      .sort((a, b) => a.directory.localeCompare(b.directory));
  }

  async adopt(path: string, name: string | undefined, { isDryRun }: Mode = {}): Promise<DirectoryChange> {
    const { files, tree, storage, poolWatch } = this.core;
    return await this.#exclusively(`adopt ${quoteIfNeeded(path)}`, async () => {
      const directory = await files.realPath(path);
      if (!directory || !(await files.lstat(directory))?.isDirectory) {
        refuse("this host has no such directory");
      }
      const all = await this.list();
      const known = all.find((one) => one.directory === directory)?.pool;
      const pool = known && name === undefined ? known : `${IMAGES_ROOT}/${name ?? basename(path)}`;
      const adopted = { directory, pool };
      if (pool !== known) await this.#requireAdoptable(adopted, all);
      const isMounted = await isSameFile(this.core, directory, pool);
      if (!isMounted) await this.#requireFree(adopted);
      const vms = all.filter((one) => isBelow(`${one.directory}/`, directory)).flatMap((one) => one.vms);
      const warnings = await Systemd.find()
        ? []
        : [`this host has no systemd; for its next boot, add to /etc/fstab: ${directory} ${pool} none bind`];
      if (!isDryRun) {
        await tree.make(`ds/${basename(pool)}`, IMAGE_DIRECTORY_MODE);
        writeUnit(adopted);
        await this.fault?.("adoption.recorded");
        await mount(adopted, isMounted);
        if (!await isSameFile(this.core, directory, pool)) refuse(`virtxd does not see it at ${pool}`);
        await storage.pools.announce();
        await poolWatch.lookAt(pool);
      }
      return { ...adopted, vms: [...new Set(vms)], warnings };
    });
  }

  async undo(path: string, { isDryRun }: Mode = {}): Promise<DirectoryChange> {
    const { files, monitor, inventory, storage, poolWatch } = this.core;
    return await this.#exclusively(`undo the adoption of ${quoteIfNeeded(path)}`, async () => {
      const directory = await files.realPath(path) ?? path;
      const adopted = (await adoptedDirectories()).find((one) => one.directory === directory);
      if (adopted === undefined) throw new VirtxError("not_found", "this host has not adopted it");
      const { pool } = adopted;
      const [stream] = await storage.streamPins.needing((base) => isBelow(base, pool));
      if (stream) {
        refuse(
          `disk "${stream.path}" is still being copied from it; let that finish, or delete the disk, also from the trash`,
        );
      }
      const warnings: MessageLike[] = await this.#leftovers(directory);
      const isAlone = [...inventory.hosts()].length === 1;
      if (!isAlone) warnings.push(msg`once no host has the pool, run [virtx storage forget ${pool}]`);
      for (const { uuid, xml } of isDryRun ? [] : [...monitor.domains()]) {
        if (readMark(xml, "renaming") !== undefined) await this.disks.recover(uuid);
      }
      const vms = this.#usersOf(pool);
      for (const vm of vms) await this.disks.undo(vm, adopted, DRY_RUN);
      if (isDryRun) return { ...adopted, vms, warnings };

      using closing = new DisposableStack();
      this.disks.closing.add(pool);
      closing.defer(() => this.disks.closing.delete(pool));
      for (const vm of vms) await this.disks.undo(vm, adopted);
      const [user] = this.#usersOf(pool);
      if (user) refuse(`VM "${inventory.vm(user)?.name ?? user}" still has a file in ${pool}`);
      await unmount(pool, storage.pools.mounted().has(pool));
      await this.fault?.("adoption.unmounted");
      if (isAlone) {
        await storage.pools.forget(pool);
        poolWatch.forget(pool);
        await files.rmdirIfEmpty(pool);
      }
      removePoolUnit(pool);
      return { ...adopted, vms, warnings };
    });
  }

  async #exclusively<T>(what: string, task: () => Promise<T>): Promise<T> {
    const { work } = this.core.vms.primitives;
    work.requireService(what);
    await work.requireStorage(what);
    return await work.awaited(this.#lock.run("all", () => onStorage(`Cannot ${what}`, task)));
  }

  /** Only root on the host can put disks outside the pools. So the API cannot expose other directories. */
  async #requireAdoptable(
    { directory, pool }: AdoptedDirectory,
    all: readonly HostDirectory[],
  ): Promise<void> {
    const { files, tree, storage } = this.core;
    if (tree.root !== SHARED_ROOT) refuse(`this virtxd does not use ${SHARED_ROOT}`);
    const problem = directoryProblem(directory);
    if (problem) refuse(`${directory} ${problem}`);
    const nameProblem = poolNameProblem(basename(pool));
    if (nameProblem) refuse(`the pool's name ${nameProblem}; choose another (--name)`);
    // Its files would have two paths in the pools, and two VMs could get one.
    const overlapping = all.find((one) =>
      one.pool && (isBelow(`${directory}/`, one.directory) || isBelow(one.directory, directory))
    );
    if (overlapping) refuse(`${overlapping.directory} is already the pool ${overlapping.pool}`);
    const shared = await storage.paths.poolOverlapping(directory);
    if (shared !== undefined && shared !== pool) refuse(`it has files in common with ${shared}`);
    const hasDisks = all.some((one) => [one.directory, dirname(one.directory)].includes(directory));
    if (!hasDisks && directory !== await files.realPath(LIBVIRT_IMAGES)) {
      refuse("no VM of this host has a disk in it");
    }
    if (await hasUnit(pool)) refuse(`${pool} is taken; choose another name (--name)`);
  }

  /** A mount would hide what is at its place. */
  async #requireFree({ directory, pool }: AdoptedDirectory): Promise<void> {
    const { files, storage: { pools, paths } } = this.core;
    const place = await files.lstat(pool);
    const isTaken = pools.mounted().has(pool) ||
      (place && (!place.isDirectory || (await files.names(pool)).length > 0)) ||
      (!paths.isOnSharedMount(directory) && (await pools.recorded()).includes(pool));
    if (isTaken) refuse(`${pool} is taken; choose another name (--name)`);
  }

  #usersOf(pool: string): readonly string[] {
    const uses = (xml = ""): boolean =>
      xml.includes(pool) &&
      (ifReadable(() => heldDisks(xml, "any").some((path) => isBelow(path, pool))) ?? true);
    return [...this.core.monitor.domains()].filter(({ xml }) => uses(xml)).map(({ uuid }) => uuid);
  }

  /** Warnings about virtxd's own data in a directory that it gives up. */
  async #leftovers(directory: string): Promise<string[]> {
    const { files } = this.core;
    const warnings: string[] = [];
    for (const kind of ["replicas", "backups", "trash"]) {
      const path = `${directory}/${OWN_DIRECTORY}/${kind}`;
      if (!await files.lstat(path) || (await files.names(path)).length === 0) continue;
      if (kind === "replicas") refuse("it has replicas; delete them first");
      warnings.push(`${quoteIfNeeded(path)} stays, but is out of reach until the directory is adopted again`);
    }
    return warnings;
  }
}

function refuse(why: string): never {
  throw new VirtxError("conflict", why);
}
