// SPDX-License-Identifier: GPL-2.0-or-later
/** What is replicated of a VM, and what keeps a VM from being replicated. */
import {
  bitmapFiles,
  layersOver,
  plainImageProblem,
  writtenDisks,
} from "../../../../domain_xml/checks/disk_files.ts";
import { guestDisks } from "../../../../domain_xml/copies/backups.ts";
import { tpmOf } from "../../../../domain_xml/copies/left_behind.ts";
import { readTree } from "../../../../domain_xml/copies/snapshots.ts";
import { variablesFile } from "../../../../domain_xml/copies/variables.ts";
import { libvirtName } from "../../../../domain_xml/libvirt_name.ts";
import { parseDomainXml } from "../../../../domain_xml/parse.ts";
import type { DiskCheckpoint } from "../../../../libvirt/backups.ts";
import { ignoring, VirtxError } from "../../../../model/error.ts";
import { IMAGES_ROOT } from "../../../../model/paths.ts";
import { isReplicaBitmap } from "../../../../model/storage/bitmap_names.ts";
import { diskRef, hostFileProblem } from "../../../../model/storage/disk_ref.ts";
import { version2Advice } from "../../../../model/storage/qcow2_version.ts";
import { allDisks, isWritten, ownsStorage } from "../../../../model/vm.ts";
import { type MessageLike, msg } from "../../../../model/message.ts";
import { type StatePart, TPM_PARTS } from "../../../../storage/state_files.ts";
import { mapped, type Settings } from "../../model/settings.ts";
import { type AnnouncedDisk, DiskKey } from "../../schema/protocol.ts";
import { poolOf, type Site } from "../common/site.ts";
import { sentDefinition } from "../common/source_facts.ts";
import { bitmapOf, diskCheckpoint, readTracking, type Tracking, UNTRACKED } from "../common/tracking.ts";

const RULE = "only qcow2 files can be replicated";
/** These disks cannot be moved, but a restore turns them into files. */
const BY_RESTORE = "back the running VM up, and restore that as a new VM, which gets files";

export interface SourceDisk {
  readonly key: string;
  readonly path: string;
  /** libvirt's name for it: vda. */
  readonly target: string;
  readonly bytes: number;
  /** The file to which a guest writes. */
  readonly top: string;
  /** That file, the layers of snapshots, and the disk's own file. */
  readonly chain: readonly string[];
}

/** The definition, UEFI variables and TPM state. */
export type SourceState = ReadonlyMap<"xml" | StatePart, Uint8Array<ArrayBuffer>>;

/**
 * The disks that the guest writes to, or would.
 * @param isNew whether the replication begins. Then the files below snapshots have to be fit for it, too
 * @throws VirtxError conflict, which names the disk
 */
export async function sourceDisks(
  { hypervisor, storage }: Site,
  vm: string,
  { isNew = false }: { readonly isNew?: boolean } = {},
): Promise<readonly SourceDisk[]> {
  const isActive = await hypervisor.isActive(vm);
  const xml = await (isActive ? hypervisor.liveXml(vm) : hypervisor.definition(vm));
  const defined = allDisks(parseDomainXml(isActive ? await hypervisor.definition(vm) : xml).def);
  // A switchover would delete it with the VM, although the remote has no copy.
  const stranded = defined.find((disk) => ownsStorage(disk) && disk.path !== "" && !isWritten(disk));
  if (stranded) {
    const way = "make it writable, or detach it";
    throw new VirtxError(
      "conflict",
      `disk "${stranded.path}" is read-only, and cannot be replicated; ${way}`,
    );
  }
  const devices = guestDisks(xml);
  const disks: SourceDisk[] = [];
  for (const path of writtenDisks(xml)) {
    const problem = problemOf(xml, path);
    if (problem !== undefined) throw new VirtxError("conflict", msg`disk "${path}" ${problem}`);
    const oldFile = await storage.paths.firstOfVersion2(
      bitmapFiles(xml, path).slice(0, isNew ? undefined : 1),
    );
    if (oldFile) throw new VirtxError("conflict", version2Advice(oldFile));
    const target = devices.find((device) => device.path === path)?.target ?? "";
    const chain = [...layersOver(xml, path), path];
    const key = DiskKey.safeParse(defined.find((disk) => disk.path === path)?.id).data ?? target;
    const bytes = isActive
      ? await hypervisor.diskCapacity(vm, target)
      : (await storage.layers.content(chain)).bytes;
    disks.push({ key, path, target, bytes, top: chain[0] ?? path, chain });
  }
  if (disks.length === 0) throw new VirtxError("conflict", "it has no disk to replicate");
  return disks;
}

/** The disks as the remote learns of them before their data. */
export function announcedDisks(
  site: Site,
  disks: readonly SourceDisk[],
  { pools }: Pick<Settings, "pools">,
): Promise<AnnouncedDisk[]> {
  return Array.fromAsync(disks, async ({ key, path, bytes, chain }) => ({
    key,
    path,
    bytes,
    pool: mapped(pools, poolOf(site, path)),
    usedMiB: (await Array.fromAsync(chain, (file) => site.storage.layers.physicalMiB(file)))
      .reduce((sum, mib) => sum + mib, 0),
  }));
}

/** Why a disk that the guest writes to cannot be replicated, and the remedy. */
export function problemOf(xml: string, path: string): MessageLike | undefined {
  const byMove = msg`run [virtx vm move-disk VM ${path} NEW.qcow2], with a path below ${IMAGES_ROOT}`;
  switch (diskRef(path).kind) {
    case "lun":
    case "iscsi":
      return `is a LUN; ${RULE}, so ${BY_RESTORE}`;
    case "lvm":
      return msg`is an LVM volume; ${RULE}, so ${byMove}`;
    case "rbd":
      return msg`is a Ceph image; ${RULE}, so ${byMove}`;
    case "hostFile":
    case "foreign":
      return hostFileProblem(path) ?? `is in no pool; ${RULE}, so copy it into one with qemu-img`;
    case "file": {
      const oddity = plainImageProblem(xml, path);
      if (oddity) {
        return `${oddity}; only plain qcow2 files of one VM can be replicated, so replace or detach it`;
      }
      return path.endsWith(".qcow2") ? undefined : msg`is a raw file; ${RULE}, so ${byMove}`;
    }
  }
}

/** @throws VirtxError conflict: libvirt would start the VM without asking the remote */
export async function requireNoAutostart({ hypervisor }: Site, vm: string): Promise<void> {
  if (!(await hypervisor.kept(vm)).autostart) return;
  const way = msg`run virsh autostart --disable ${vm}, and use [virtx vm update --autostart yes]`;
  throw new VirtxError("conflict", msg`libvirt would start it without asking the remote; ${way}`);
}

export async function sourceState(site: Site, vm: string): Promise<SourceState> {
  const { hypervisor, storage } = site;
  const xml = await hypervisor.definition(vm);
  const file = variablesFile(xml);
  const tpm = tpmOf(vm, xml);
  const state = new Map<"xml" | StatePart, Uint8Array<ArrayBuffer>>();
  state.set("xml", new TextEncoder().encode(await sentDefinition(site, vm, xml)));
  // A VM that has never run has neither.
  const variables = file && await storage.variables.read(file);
  if (variables) state.set("uefi", variables);
  const secrets = await storage.tpm.read(tpm);
  if (tpm && secrets) state.set(TPM_PARTS[tpm.version], secrets);
  return state;
}

/** A text that changes when one of the files is written to or replaced. */
export async function stampOf({ storage }: Site, disks: readonly SourceDisk[]): Promise<string> {
  const files = disks.flatMap(({ chain }) => chain);
  return (await Array.fromAsync(files, async (path) => `${path} ${await storage.contents.stamp(path)}`))
    .join();
}

/** Whether a file of these disks has snapshots of qemu-img or virsh, to which a bitmap bars the way back. */
export async function hasInternalSnapshots(
  { storage }: Site,
  disks: readonly SourceDisk[],
): Promise<boolean> {
  return await storage.layers.firstWithInternalSnapshots(disks.flatMap(({ chain }) => chain)) !== undefined;
}

/** Identifies the QEMU process of a guest. Undefined if the VM is off. */
export async function guestRun({ hypervisor, hostUuid }: Site, vm: string): Promise<string | undefined> {
  if (!await hypervisor.isActive(vm)) return undefined;
  const name = libvirtName(await hypervisor.liveXml(vm)) ?? vm;
  return [hostUuid, hypervisor.qemuPid(vm, name), hypervisor.qemuStarted(name)].join(" ");
}

/** The checkpoints that a capture gives these disks. */
export function checkpointsOf(captureId: string, disks: readonly SourceDisk[]): readonly DiskCheckpoint[] {
  return disks.map(({ key, target }) => ({ name: bitmapOf(diskCheckpoint(captureId, key)), disk: target }));
}

/** Whether a backup may be reading the top files of a VM that is off. Its bitmaps must not change then. */
export async function isReadInPlace({ hypervisor, queue }: Site, vm: string): Promise<boolean> {
  if (!queue.has(vm, "backup", "backup-store") || await hypervisor.isActive(vm)) return false;
  return !hasTemporarySnapshot(await hypervisor.definition(vm));
}

/**
 * The checkpoints whose bitmaps are in files that a backup or clone is reading. Removing one would write to
 * such a file, so they stay until that has ended.
 */
export async function pinnedCheckpoints(
  site: Site,
  vm: string,
  disks: readonly SourceDisk[],
): Promise<readonly string[]> {
  const xml = await site.hypervisor.definition(vm);
  const { checkpoints } = readTracking(xml) ?? UNTRACKED;
  if (await isReadInPlace(site, vm)) return Object.keys(checkpoints);
  if (!site.queue.has(vm, "reader") && !hasTemporarySnapshot(xml)) return [];
  const isTop = (file: string): boolean => disks.some(({ top }) => top === file);
  return Object.entries(checkpoints).flatMap(([id, files]) => Object.values(files).every(isTop) ? [] : id);
}

function hasTemporarySnapshot(xml: string): boolean {
  return readTree(xml).snapshots.some(({ isTemporary }) => isTemporary);
}

/** Removes the bitmaps of all checkpoints but these. Needs the VM's lock. */
export async function dropCheckpoints(
  { hypervisor, storage }: Site,
  vm: string,
  disks: readonly SourceDisk[],
  { checkpoints }: Tracking,
  kept: readonly string[],
): Promise<void> {
  const dropped = Object.entries(checkpoints).filter(([id]) => !kept.includes(id));
  if (dropped.length === 0) return;
  if (await hypervisor.isActive(vm)) {
    for (const [id, files] of dropped) {
      const recorded = disks.filter(({ key }) => Object.hasOwn(files, key));
      // A disk that was attached again has a new key.
      const holders = recorded.length === Object.keys(files).length ? recorded : disks;
      await hypervisor.backups.drop(vm, bitmapOf(id), holders.map(({ target }) => target));
    }
    return;
  }
  // A file that was replaced or has changed places brings bitmaps that the record does not expect there.
  const needed = kept.map(bitmapOf);
  for (const { chain } of disks) {
    await storage.layers.removeFromChain(chain, (name) => isReplicaBitmap(name) && !needed.includes(name))
      .catch(ignoring("storage", "invalid"));
  }
}
