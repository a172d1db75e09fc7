// SPDX-License-Identifier: GPL-2.0-or-later
/** Sees to it that a suspended guest goes on in one of the two clusters, whatever fails here. */
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import { allDisks, ownsStorage } from "../../../../model/vm.ts";
import { Runstate } from "../../../../model/enums.ts";
import { runstateOf } from "../../../../host/runstate.ts";
import { parentOf } from "../../../../posix/files.ts";
import { nameBelowRoot } from "../../../../storage/location.ts";
import { rangesMiB } from "../../../../storage/range_copy.ts";
import { isArriving } from "../../../../libvirt/calls/printing.ts";
import { replaceRecord, type Site } from "../common/site.ts";

/** A disk that a promotion has moved out of its replica. */
export interface MovedDisk {
  /** The real path that it had there. */
  readonly base: string;
  readonly path: string;
  /** Has recorded all writes since. */
  readonly bitmap: string;
}

/**
 * After a crash: ends a guest that is paused or still loading, and proves that nothing has written to the
 * disks. virtxd has not let the guest run, but virsh may have.
 */
export async function hasNeverRun(
  { hypervisor, storage }: Site,
  vm: string,
  disks: readonly MovedDisk[],
): Promise<boolean> {
  const { state, reason } = await hypervisor.state(vm);
  if (runstateOf(state, reason) === Runstate.running) return false;
  if (await hypervisor.isActive(vm)) await hypervisor.destroy(vm, { graceful: true });
  for (const { path, bitmap } of disks) {
    const changes = await storage.layers.changes([path], bitmap);
    if (changes === undefined || await rangesMiB(changes()) > 0) return false;
  }
  return true;
}

/** Deletes the VM, and leaves its disks to the replica. May be repeated. */
export async function undefine(site: Site, vm: string, disks: readonly MovedDisk[]): Promise<void> {
  const { tree, hypervisor, useCases, vms } = site;
  for (const { base, path } of disks) {
    if (!await tree.files.lstat(base)) await tree.files.link(tree.at(nameBelowRoot(path)), base);
    await tree.files.syncDirectory(parentOf(base));
  }
  const unmanaged = allDisks(parseDomainXml(await hypervisor.definition(vm)).def)
    .filter((disk) => !ownsStorage(disk)).map(({ path }) => path);
  const alsoDisks = disks.map(({ path }) => path).filter((path) => unmanaged.includes(path));
  await vms.refresh(vm);
  await useCases.delete(vm, { deletestorage: true, hasMoved: true, alsoDisks, now: true });
}

/**
 * Resumes a guest that a failure has left loaded, but paused. Needs the replica's lock.
 * @returns whether the VM has a guest; undefined if it has not come with one
 */
export async function finishResuming(site: Site, vm: string): Promise<boolean | undefined> {
  const { replications, hypervisor, work, holders, vms } = site;
  const record = await replications.of(vm);
  if (!record?.isResuming) return undefined;
  const hasGuest = await work.onStorage(vm, "resume", async () => {
    if (isArriving(await hypervisor.state(vm))) {
      await holders.require(vm, "resume");
      await hypervisor.resume(vm);
    }
    await vms.refresh(vm);
    return await hypervisor.isActive(vm);
  });
  await replaceRecord(site, record, { isResuming: undefined });
  return hasGuest;
}
