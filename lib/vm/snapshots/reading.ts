// SPDX-License-Identifier: GPL-2.0-or-later
/** Reads a snapshot without a revert, for a clone or for single files. The errors only give the reason. */
import type { DomainContext } from "../../domain_xml/context.ts";
import { otherFirmwareOf } from "../../domain_xml/copies/snapshot_firmware.ts";
import { chainsIn, readTree } from "../../domain_xml/copies/snapshots.ts";
import { editWithEarlierDisks } from "../../domain_xml/edit/earlier_disks.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { userDataIn } from "../../domain_xml/user_data.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { withBootOrder } from "../../model/definition/boot_order.ts";
import type { Firmware } from "../../model/enums.ts";
import { ignoring, VirtxError } from "../../model/error.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import { disksHeldBy } from "../../model/storage/retained_disks.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import { allDisks, isWritten, type Vmdef } from "../../model/vm.ts";
import { isSameData } from "../../std/json.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { toMiB } from "../../storage/image.ts";
import type { SnapshotDisk, SnapshotMachine } from "../interfaces/disk_use_cases.ts";
import type { LayeredVmOptions } from "./layered_vm.ts";
import { revertTarget } from "./revert_target.ts";
import { asUpdate, withDisks } from "./reverted_definition.ts";

export interface ReadingOptions extends LayeredVmOptions {
  readonly storage: LayeredVmOptions["storage"] & Pick<Storage, "pools">;
  readonly monitor: LayeredVmOptions["monitor"] & Pick<HostMonitor, "domain">;
  readonly platform: { context(firmware: Firmware): Promise<DomainContext> };
}

/** A VM with one of its snapshots. */
export interface SnapshotOfVm {
  readonly uuid: string;
  readonly xml: string;
  readonly snapshot: trees.SnapshotRecord;
}

/** The definition of a VM of any host. @param host the VM's, unless it has just left this one */
export async function definitionOn(o: ReadingOptions, uuid: string, host?: string): Promise<string> {
  if (o.monitor.domain(uuid)) return await o.hypervisor.definition(uuid);
  const recorded = (await o.registry.everywhere(uuid))
    .find((one) => host === undefined ? one.host !== o.monitor.uuid : one.host === host);
  if (recorded) return recorded.xml;
  throw new VirtxError("conflict", msg`the VM has been moved or deleted meanwhile`);
}

/** What the guest saw of each disk, by its present path. The system disk comes first. */
export async function snapshotDisks(
  { storage, monitor }: ReadingOptions,
  { uuid, xml, snapshot }: SnapshotOfVm,
): Promise<ReadonlyMap<string, SnapshotDisk>> {
  const tree = readTree(xml);
  const disks = new Map<string, SnapshotDisk>();
  for (const [disk, id] of Object.entries(snapshot.layers)) {
    // This host may have another VM's file at the same path.
    if (!monitor.domain(uuid) && storage.pools.isLocal(disk)) {
      throw new VirtxError("conflict", msg`disk "${disk}" is in a local pool; ask the VM's host`);
    }
    const chain = trees.chainOf(tree, { disk, id });
    disks.set(disk, { content: await storage.layers.content(chain), layers: chain.slice(0, -1) });
  }
  for (const path of snapshot.volumes ?? []) {
    const native = await storage.disks.native(path);
    const { physicalMiB } = await native.content(path);
    const content = await native.snapshots.content(path, trees.nativeName(snapshot));
    disks.set(path, { content: { ...content, physicalMiB } });
  }
  // A guest may mount its disks by the order in which it finds them.
  const attached = allDisks(showDomain(uuid, xml).def);
  const place = (path: string): number => {
    const id = tree.retained?.[path]?.id;
    const position = attached.findIndex((disk) => disk.path === path || id !== undefined && disk.id === id);
    return position < 0 ? attached.length : position;
  };
  return new Map([...disks].sort(([one], [other]) => place(one) - place(other)));
}

/** The VM as it was at the snapshot, with only the disks that the snapshot has. Needs the VM's host. */
export async function snapshotMachine(o: ReadingOptions, vm: SnapshotOfVm): Promise<SnapshotMachine> {
  const { storage, platform } = o;
  const { uuid, xml: present, snapshot } = vm;
  const whole = await revertTarget(o, uuid, present, snapshot, true).catch(ignoring("conflict"));
  const target = whole ?? await revertTarget(o, uuid, present, snapshot, false);
  const disks = await snapshotDisks(o, vm);
  const excluded = allDisks(target.def).filter((disk) => isWritten(disk) && !disks.has(disk.path));
  const kept = allDisks(target.def).filter((disk) => !excluded.includes(disk));
  if (!kept.some(isWritten)) throw new VirtxError("conflict", msg`the VM has none of the snapshot's disks`);
  const def = withBootOrder(withDisks(target.def, kept), target.def.boot_order);
  const xml = editWithEarlierDisks(present, asUpdate(def, target.now), await platform.context(def.firmware));
  // Those of another firmware would not fit.
  const hasVariables = otherFirmwareOf(present, snapshot.id, def) === undefined;
  const file = trees.sideFile(snapshot, "fd");
  return {
    xml,
    def: withSizes(showDomain(uuid, xml).def, disks),
    disks,
    userData: whole ? whole.userData : userDataIn(present),
    variables: hasVariables ? await storage.variables.read(file) : undefined,
    warnings: [
      ...whole ? [] : [NO_DEFINITION],
      ...[...excluded.map(({ path }) => path), ...target.missing].map((path) =>
        msg`disk "${path}" is left out: it is not in the snapshot`
      ),
      ...consistencyWarnings(snapshot),
    ],
  };
}

const NO_DEFINITION = msg`the snapshot has no usable definition, so the clone gets the VM's present hardware`;

function consistencyWarnings({ consistency }: trees.SnapshotRecord): readonly MessageLike[] {
  return consistency === "memory"
    ? [msg`the snapshot's memory is not cloned, so the disks are only crash-consistent`]
    : [];
}

function withSizes(def: Vmdef, disks: ReadonlyMap<string, SnapshotDisk>): Vmdef {
  return withDisks(
    def,
    allDisks(def).map((disk) => {
      const content = disks.get(disk.path)?.content;
      return content ? { ...disk, size: toMiB(content.bytes) } : disk;
    }),
  );
}

/**
 * The files of a snapshot keep their content for as long as it has a name and the same chains. Another host
 * or virsh may have changed that.
 * @param xml the VM's definition by now
 * @throws VirtxError conflict
 */
export function requireSameFiles({ xml: before, snapshot }: SnapshotOfVm, xml: string): void {
  const tree = readTree(xml);
  const chainsOf = (of: trees.SnapshotTree): unknown => {
    const found = trees.named(of).find(({ id }) => id === snapshot.id);
    return found && [
      disksHeldBy(found),
      Object.entries(found.layers).map(([disk, id]) => trees.chainOf(of, { disk, id })),
    ];
  };
  const isSound = [...chainsIn(xml)].every(([disk, chain]) =>
    !(disk in snapshot.layers) || trees.isSound(tree, disk, chain)
  );
  if (isSound && isSameData(chainsOf(readTree(before)), chainsOf(tree))) return;
  throw new VirtxError("conflict", msg`snapshot "${snapshot.name}" has changed while it was read`);
}
