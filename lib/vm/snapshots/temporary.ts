// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The snapshots from which a running VM is cloned, exported or backed up. The VM's tree of snapshots marks
 * them as temporary, so after a crash Snapshots.tidy deletes and merges them on whichever host has the VM.
 */
import { isDefect } from "../../diagnostics/defect.ts";
import { writtenDisks } from "../../domain_xml/checks/disk_files.ts";
import { mayBeUnfinished } from "../../domain_xml/copies/snapshots.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { DRY_RUN } from "../../model/dry_run.ts";
import { Runstate } from "../../model/enums.ts";
import { errorDetail, VirtxError } from "../../model/error.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import type { SnapshotOptions } from "../../model/storage/snapshot.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { LiveRead } from "../changes/clones.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { RunningWork } from "../queue/queue.ts";
import { LayeredVm, type LayerState } from "./layered_vm.ts";
import type { Snapshots, SnapshotsOptions } from "./snapshots.ts";
import { checkSnapshot, takeSnapshot } from "./taking.ts";
import { QUICK, Tidying } from "./tidying.ts";

export const ACTIVITIES = {
  backup: "backed up",
  clone: "cloned",
  export: "exported",
  template: "copied to a template",
} as const;

type Options = SnapshotsOptions & {
  readonly monitor: Pick<HostMonitor, "domain">;
  readonly storage: Pick<Storage, "contents">;
  readonly snapshots: Pick<Snapshots, "tidy">;
};

type Request = Omit<LiveRead, "purpose"> & { readonly purpose?: keyof typeof ACTIVITIES | undefined };

export interface TakenSnapshot {
  readonly record: trees.SnapshotRecord;
  /** The files of each disk, the top first, by the disk's path. The guest no longer writes to them. */
  readonly chains: ReadonlyMap<string, readonly string[]>;
  /** Throws if those files have changed. Call it after the copy. */
  readonly check: () => Promise<undefined>;
}

/** For features. {@link check} and {@link take} need the VM's lock, and {@link remove} takes it. */
export class TemporarySnapshots {
  constructor(private readonly o: Options) {}

  /** @throws VirtxError why the guest cannot have one */
  async check({ uuid, verb, sources }: Request): Promise<void> {
    await using vm = await LayeredVm.open(this.o, uuid, verb, [Runstate.running], DRY_RUN);
    await checkTemporary(this.o, vm, sources);
  }

  async take(request: Request): Promise<TakenSnapshot> {
    await using vm = await LayeredVm.open(this.o, request.uuid, request.verb, [Runstate.running]);
    return await takeTemporary(this.o, vm, request);
  }

  async remove(uuid: string, within: RunningWork, control?: OperationControl): Promise<void> {
    await removeTemporary(this.o, uuid, msg`its temporary snapshot`, control, within);
  }
}

/** The dry run of {@link takeTemporary}. */
export async function checkTemporary(o: Options, vm: LayeredVm, sources: readonly string[]): Promise<void> {
  await checkSnapshot(o, vm, snapshotFor(await vm.read(), sources));
}

export async function takeTemporary(
  o: Options,
  vm: LayeredVm,
  { sources, verb, purpose, control, onSnapshot }: Request,
): Promise<TakenSnapshot> {
  const state = await new Tidying(o, vm).prepare(QUICK);
  const options = snapshotFor(state, sources, purpose);
  await takeSnapshot(o, vm, state, { ...options, isTemporary: true }, undefined, control);
  await onSnapshot?.();
  const { tree } = await vm.read();
  const record = tree.snapshots.find(({ name }) => name === options.name);
  if (record === undefined) throw new VirtxError("conflict", msg`other tools have changed it meanwhile`);
  const chains = new Map(
    Object.entries(record.layers).map(([disk, id]) => [disk, trees.chainOf(tree, { disk, id })]),
  );
  // virsh, or a host that has taken the VM over, may merge into these files.
  const stamp = async (): Promise<string> =>
    (await Promise.all([...chains.values()].flat().map((file) => o.storage.contents.stamp(file)))).join();
  const before = await stamp();
  const check = async (): Promise<undefined> => {
    if (await stamp() === before) return;
    const why = msg`its snapshot changed while it was copied; try again`;
    throw new VirtxError("conflict", msg`Cannot ${o.vms.what(vm.uuid, verb)}: ${why}`);
  };
  return { record, chains, check };
}

/** Deletes and merges those that a VM has. A failure is a warning, since the recovery repeats it. */
export async function removeTemporary(
  { monitor, snapshots }: Options,
  uuid: string,
  subject: MessageLike,
  control?: OperationControl,
  within?: RunningWork,
): Promise<void> {
  if (!mayBeUnfinished(monitor.domain(uuid)?.xml)) return;
  await snapshots.tidy(uuid, within).catch((error) => {
    if (isDefect(error)) throw error;
    control?.warn(msg`${subject} is removed later: ${errorDetail(error)}`);
  });
}

/** A snapshot of only the disks that are copied. */
function snapshotFor(
  { xml, live = xml }: LayerState,
  sources: readonly string[],
  purpose: Request["purpose"] = "clone",
): SnapshotOptions {
  return {
    name: `${purpose}-${crypto.randomUUID().slice(0, 8)}`,
    description: `Temporary, while it is being ${ACTIVITIES[purpose]}`,
    memory: false,
    exclude: [...writtenDisks(xml), ...writtenDisks(live)].filter((path) => !sources.includes(path)),
  };
}
