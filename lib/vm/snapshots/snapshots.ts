// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logFailure } from "../../diagnostics/defect.ts";
import { markChange } from "../../domain_xml/marks.ts";
import { chainsIn, readTree, withNewGeneration, withTree } from "../../domain_xml/copies/snapshots.ts";
import type { DefinedDomain } from "../../host/monitor.ts";
import type { ClusterPlatform } from "../../host/cluster_platform.ts";
import type { SnapshotList } from "../../model/api.gen.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import { AHEAD, DRY_RUN, type EditGuard, type Mode } from "../../model/dry_run.ts";
import { Runstate } from "../../model/enums.ts";
import { errorDetail, errorMessage, ignoring, VirtxError } from "../../model/error.ts";
import { labelsOf, layerId, type SnapshotOptions } from "../../model/storage/snapshot.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Clock } from "../../std/clock.ts";
import { imageDisks } from "../changes/layered_disks.ts";
import type { SharedDefinitions } from "../changes/shared_definitions.ts";
import type { VmWork } from "../changes/work.ts";
import type { VmBootOptions, Vmdef } from "../../model/vm.ts";
import type { Start } from "../attach/attachments.ts";
import type { Resumption } from "../guest/start_plan.ts";
import { offOrAhead } from "../local/local_vms.ts";
import type { CheckedChange, Workflow } from "../interfaces/workflow.ts";
import type {
  HeldSnapshot,
  RevertOptions,
  RevertUpdates,
  SnapshotLabels,
  SnapshotMachine,
  SnapshotUseCases,
} from "../interfaces/disk_use_cases.ts";
import type { FreezeOptions } from "../guest/freezes.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { VmOwners } from "../ownership/vm_owners.ts";
import { LayeredVm } from "./layered_vm.ts";
import { requestFor } from "../queue/waiting.ts";
import {
  definitionOn,
  type ReadingOptions,
  requireSameFiles,
  snapshotDisks,
  snapshotMachine,
  type SnapshotOfVm,
} from "./reading.ts";
import { planResumption } from "./resuming.ts";
import { checkRevert, layersOf, revertWarnings } from "./reverting.ts";
import { checkSnapshot, takeSnapshot, withNewTops } from "./taking.ts";
import { lastingTree } from "../../model/storage/temporary_layers.ts";
import { layerSpace } from "../../model/storage/layer_space.ts";
import { ALL, QUICK, Tidying, URGENT } from "./tidying.ts";
import { alsoAbortedBy } from "../../std/notices.ts";
import { asRequested, failingClosed, type RevertTarget, revertTarget } from "./revert_target.ts";
import { asUpdate } from "./reverted_definition.ts";
import { definitionTag } from "../local/definition_tag.ts";
import { type ChangeOutcome, outcomeWarning } from "../interfaces/use_cases.ts";
import { retainedIn } from "../../domain_xml/copies/claimed_disks.ts";
import { snapshotsWith } from "../../model/storage/retained_disks.ts";
import { type MessageLike, msg, safe, withFields } from "../../model/message.ts";
import type { RunningWork, VmQueue } from "../queue/queue.ts";

const FORGOTTEN_FILES = "their files stay beside the disks, with .layer- in their names";

/** Dependencies of {@link Snapshots}. */
export interface SnapshotsOptions extends ReadingOptions, Pick<FreezeOptions, "freezes"> {
  readonly platform: Pick<ClusterPlatform, "context" | "readsSubclusters">;
  readonly work: VmWork;
  readonly queue: VmQueue;
  readonly shared: Pick<SharedDefinitions, "require">;
  readonly vmOwners?: Pick<VmOwners, "withEscapingNicsDown"> | undefined;
  readonly clock: Clock;
}

interface RevertPlan {
  readonly snapshot: trees.SnapshotRecord;
  readonly target: RevertTarget;
  readonly checked: CheckedChange;
}

/** The states in which users make and merge layers. A paused guest holds no leases. */
const STEADY: readonly Runstate[] = [...OFF, Runstate.running];

/** The use cases for the snapshots of this host's VMs. */
export class Snapshots implements SnapshotUseCases {
  readonly #o: SnapshotsOptions;

  constructor(options: SnapshotsOptions) {
    this.#o = options;
  }

  async list(uuid: string): Promise<SnapshotList> {
    const { vms, storage: { layers } } = this.#o;
    const verb = "list the snapshots of";
    const xml = vms.find(uuid, verb).xml ?? await vms.askDefinition(uuid, verb);
    return await onStorage(msg`Cannot ${vms.what(uuid, verb)}`, async () => {
      const tree = lastingTree(readTree(xml));
      const items = trees.named(tree).map(async (snapshot) => {
        const { id, name, description, taken, consistency } = snapshot;
        const files = Object.entries(snapshot.layers).map(([disk, id]) => trees.fileOf({ disk, id }));
        const sizes = await Promise.all(
          [...files, trees.sideFile(snapshot, "memory")].map((file) => layers.physicalMiB(file)),
        );
        return {
          ...{ name, description, taken, consistency },
          parent: tree.snapshots.find((one) => one.id === snapshot.parent)?.name ?? "",
          current: id === tree.current,
          ...snapshot.state && { definition: true },
          ...snapshot.job && { job: snapshot.job.name },
          disks: [...Object.keys(snapshot.layers), ...snapshot.volumes ?? []],
          physical: sizes.reduce((sum, mib) => sum + mib, 0),
        };
      });
      const [listed, space] = await Promise.all([
        Promise.all(items),
        layerSpace(tree, imageDisks(xml), (file) => layers.physicalMiB(file)),
      ]);
      // The list itself needs no libvirt.
      const libvirt = await this.#o.hypervisor.snapshots.libvirtNames(uuid).catch(
        ignoring("unavailable", "timeout"),
      );
      return {
        items: listed,
        unfinished: trees.nextStep(tree) !== undefined,
        ...space,
        ...libvirt?.[0] && { libvirt },
      };
    });
  }

  async take(uuid: string, options: SnapshotOptions, control?: OperationControl): Promise<void> {
    await this.#change(uuid, "take a snapshot of", STEADY, control, async (vm) => {
      const state = await new Tidying(this.#o, vm).prepare(QUICK);
      await takeSnapshot(this.#o, vm, state, options, control).catch(async (error) => {
        await this.#tidyOrLeave(vm, ALL);
        throw error;
      });
      this.#o.log.info("snapshot taken", { vm: uuid, name: options.name, memory: options.memory });
    });
  }

  async reverting(uuid: string, options: RevertOptions, updates: RevertUpdates): Promise<Workflow> {
    const { name, stop, start, memory, hasQuota, hasGrant, definition = false } = options;
    const { vms, hypervisor } = this.#o;
    vms.find(uuid, "revert");
    const { id, consistency } = await onStorage(
      msg`Cannot ${vms.what(uuid, "revert")}`,
      async () => find(readTree(await hypervisor.definition(uuid)), name, options.id),
    );
    const resumes = consistency === "memory" && memory !== false;
    return {
      verb: "revert",
      // Not SIGKILL, so that QEMU closes the files of the disks that stay.
      stop: stop ? { force: 1 } : undefined,
      change: {
        check: () => this.#checkRevert(uuid, options, updates),
        run: async (control) => {
          const mayUpdate = definition ||
            Object.keys(retainedIn(await hypervisor.definition(uuid))).length > 0;
          const plan = mayUpdate ? await this.#planRevert(uuid, { name, definition }, id) : undefined;
          await (plan?.target.needsUpdate
            ? this.#revertByUpdate(uuid, plan, updates, control)
            : this.revert(uuid, name, control, id));
        },
      },
      start: start ? { cloud_init: [], ...resumes && { snapshot: name, hasQuota, hasGrant } } : undefined,
    };
  }

  async definitionAfter(
    uuid: string,
    host: string,
    name: string,
  ): Promise<{ readonly id: string; readonly vmdef: Vmdef }> {
    return await onStorage(msg`Cannot revert VM ${uuid}`, async () => {
      const { xml = "" } = (await this.#o.registry.everywhere(uuid)).find((one) => one.host === host) ?? {};
      const snapshot = find(readTree(xml), name);
      const target = await revertTarget(this.#o, uuid, xml, snapshot, true);
      return { id: snapshot.id, vmdef: await asRequested(this.#o, target, snapshot) };
    });
  }

  async definitionAt(uuid: string, name: string): Promise<Vmdef> {
    const { vms } = this.#o;
    const verb = "read a snapshot of";
    const xml = await vms.askDefinition(uuid, verb);
    return await onStorage(msg`Cannot ${vms.what(uuid, verb)}`, async () => {
      const { def } = await snapshotMachine(this.#o, { uuid, xml, snapshot: find(readTree(xml), name) });
      return def;
    });
  }

  async openMachine(uuid: string, name: string, mode: Mode = {}): Promise<HeldSnapshot & SnapshotMachine> {
    const { vms, work } = this.#o;
    // The lock lets a merge end, or give way.
    return await work.onStorage(uuid, "clone", async () => {
      await using vm = await LayeredVm.open(this.#o, uuid, "clone", [...STEADY, Runstate.paused], DRY_RUN);
      return await onStorage(msg`Cannot ${vms.what(uuid, "clone")}`, async () => {
        const { xml, tree } = await vm.read();
        const read = { uuid, xml, snapshot: find(tree, name) };
        return { ...await snapshotMachine(this.#o, read), ...this.#hold(read) };
      });
    }, { isDryRun: mode.isDryRun });
  }

  async openDisks(
    uuid: string,
    host: string,
    name: string,
  ): Promise<HeldSnapshot & Pick<SnapshotMachine, "disks">> {
    const xml = await definitionOn(this.#o, uuid, host);
    const read = { uuid, xml, snapshot: find(readTree(xml), name) };
    return { disks: await snapshotDisks(this.#o, read), ...this.#hold(read, host) };
  }

  #hold(read: SnapshotOfVm, host?: string): HeldSnapshot {
    const requireUnchanged = async (): Promise<undefined> =>
      void requireSameFiles(read, await definitionOn(this.#o, read.uuid, host));
    const reader = this.#o.work.hold(read.uuid, "read a snapshot of", {
      kind: "reader",
      snapshot: read.snapshot.id,
    });
    return { [Symbol.dispose]: reader[Symbol.dispose], requireUnchanged };
  }

  /** @param snapshot an ID; by default any snapshot of the VM. @throws VmBusy */
  #requireUnread(uuid: string, cannot: MessageLike, snapshot?: string): void {
    this.#o.queue.require(uuid, requestFor({ kind: "merge", snapshot }), cannot);
  }

  #planRevert(
    uuid: string,
    { name, stop, definition = false }: RevertOptions,
    id?: string,
  ): Promise<RevertPlan> {
    const mode = stop ? AHEAD : DRY_RUN;
    return this.#change(uuid, "revert", offOrAhead(mode), mode, async (vm) => {
      const state = await vm.read();
      const snapshot = find(state.tree, name, id);
      const wanted = await revertTarget(this.#o, uuid, state.xml, snapshot, definition);
      const target = await failingClosed(this.#o.vmOwners, wanted);
      return { snapshot, target, checked: await checkRevert(this.#o, uuid, state, snapshot, target) };
    });
  }

  async #checkRevert(uuid: string, options: RevertOptions, updates: RevertUpdates): Promise<CheckedChange> {
    const { snapshot, target, checked } = await this.#planRevert(uuid, options);
    if (!target.needsUpdate) return checked;
    const edit = (xml: string): string =>
      withTree(xml, trees.withTops(readTree(xml), layersOf(snapshot, target)));
    const request = {
      vmdef: asUpdate(target.def, target.now),
      deletestorage: false,
      source: { goesBack: "revert", edit, userData: target.userData } as const,
    };
    const update = await updates.check.update(uuid, request, undefined, AHEAD);
    return { ...checked, ...update, warnings: [...checked.warnings ?? [], ...update.warnings ?? []] };
  }

  /** The new tops are litter until the update defines them, so disks and definition change at one instant. */
  async #revertByUpdate(
    uuid: string,
    { snapshot: { name, id }, target }: RevertPlan,
    updates: RevertUpdates,
    control: OperationControl,
  ): Promise<void> {
    let tops: readonly trees.Layer[] = [];
    let warnings: readonly string[] = [];
    const what = this.#o.vms.what(uuid, "revert");
    const prepare = async (): Promise<void> => {
      this.#o.work.requireFree(uuid, "snapshot", what);
      await using vm = await LayeredVm.open(this.#o, uuid, "revert", OFF);
      await onStorage(msg`Cannot ${what}`, async () => {
        const state = await new Tidying(this.#o, vm).prepare(QUICK);
        const snapshot = find(state.tree, name, id);
        const layers = layersOf(snapshot, target);
        const topped = await withNewTops(this.#o, vm, state.tree, layers);
        tops = layers.map(({ disk }) => trees.topOf(topped, disk));
        warnings = revertWarnings(snapshot, target);
      });
    };
    const marks = {
      current: id,
      isReverting: true,
      revertsTpm: target.isWhole && target.hasTpm || undefined,
    } as const;
    const edit = (xml: string): string =>
      withNewGeneration(withTree(xml, { ...trees.withTops(readTree(xml), tops), ...marks }));
    const request = {
      vmdef: asUpdate(target.def, target.now),
      deletestorage: false,
      source: { goesBack: "revert", prepare, edit, userData: target.userData } as const,
    };
    const outcome = await updates.update(
      uuid,
      request,
      control,
      (tag) => tag === definitionTag(target.now),
    );
    const warning = outcomeWarning(outcome);
    for (const text of [...warnings.map(safe), ...warning ? [warning] : []]) control.warn(text);
    this.#o.log.info("VM reverted", { vm: uuid, name, definition: target.isWhole });
  }

  async finishUpdate(uuid: string, merges: boolean, control?: OperationControl): Promise<ChangeOutcome> {
    try {
      return await onStorage(msg`the work on its snapshots goes on later`, async () => {
        await using vm = await LayeredVm.open(this.#o, uuid, "merge the snapshots of", STEADY);
        const { trash } = await this.#tidy(vm, merges ? ALL : QUICK, control);
        return trash ? { trash } : {};
      });
    } catch (error) {
      if (isDefect(error)) throw error;
      return withFields("warning", errorDetail(error));
    }
  }

  async releaseDisks(uuid: string, paths: readonly string[], control?: OperationControl): Promise<void> {
    const what = this.#o.vms.what(uuid, "delete");
    this.#o.work.requireFree(uuid, "snapshot", what);
    this.#requireUnread(uuid, msg`Cannot ${what}`);
    await using vm = await LayeredVm.open(this.#o, uuid, "delete", OFF);
    await onStorage(msg`Cannot ${what}`, async () => {
      let { tree } = await new Tidying(this.#o, vm).prepare(URGENT);
      const names = new Set(paths.flatMap((path) => snapshotsWith(tree, path)).map(({ name }) => name));
      for (const name of names) tree = trees.deleted(tree, find(tree, name));
      await vm.save(tree, "deleted");
      // Nothing interrupts it, since the deletion could not go on later.
      await new Tidying(this.#o, vm, alsoAbortedBy(control?.signal, this.#o.work.closing), control).run(ALL);
    });
  }

  /** @param id of the snapshot that had the name when the revert was checked */
  async revert(uuid: string, name: string, control?: OperationControl, id?: string): Promise<void> {
    await this.#change(uuid, "revert", OFF, control, async (vm) => {
      const state = await new Tidying(this.#o, vm).prepare(QUICK);
      const { tree, xml } = state;
      const snapshot = find(tree, name, id);
      const target = await revertTarget(this.#o, uuid, xml, snapshot, false);
      if (target.needsUpdate) {
        throw new VirtxError("conflict", msg`its disks were replaced meanwhile; try again`);
      }
      await checkRevert(this.#o, uuid, state, snapshot, target);
      let failure: string | undefined;
      try {
        const reverted = await withNewTops(this.#o, vm, tree, layersOf(snapshot, target));
        if (await this.#o.hypervisor.isActive(uuid)) {
          throw new VirtxError("conflict", msg`other tools have started it meanwhile`);
        }
        await vm.save(
          // 0.4.0 leaves `revertsTpm` set when it finishes an interrupted revert.
          { ...reverted, current: snapshot.id, isReverting: true, revertsTpm: undefined },
          "reverted",
          withNewGeneration,
        );
        if (snapshot.volumes) await new Tidying(this.#o, vm).run(URGENT);
      } finally {
        failure = await this.#tidyOrLeave(vm, QUICK);
      }
      if (failure !== undefined) control?.warn(msg`the old files are removed later: ${failure}`);
      for (const warning of revertWarnings(snapshot, target)) control?.warn(warning);
      this.#o.log.info("VM reverted", { vm: uuid, name });
    });
  }

  async delete(
    uuid: string,
    name: string,
    control?: OperationControl,
    id?: string,
    guard?: EditGuard,
  ): Promise<void> {
    await this.#change(uuid, "delete a snapshot of", STEADY, control, async (vm) => {
      const { tree } = await new Tidying(this.#o, vm).prepare(URGENT);
      const snapshot = find(tree, name, id);
      guard?.check(trees.named(tree).map(labelsOf));
      await vm.save(trees.deleted(tree, snapshot), "deleted");
      guard?.record(labelsOf(snapshot), undefined);
      this.#o.log.info("snapshot deleted", { vm: uuid, name });
      const failure = await this.#tidyOrLeave(vm, ALL, control);
      if (failure === undefined) return;
      control?.warn(msg`its files are merged later: ${failure}`);
      if (control?.signal.aborted) control.stoppedEarly();
    }, name);
  }

  async update(uuid: string, name: string, labels: SnapshotLabels, mode: Mode = {}): Promise<void> {
    await this.#change(uuid, "update a snapshot of", STEADY, mode, async (vm) => {
      const { tree } = mode.isDryRun ? await vm.read() : await new Tidying(this.#o, vm).prepare(URGENT);
      const snapshot = find(tree, name);
      mode.guard?.check(trees.named(tree).map(labelsOf));
      const { name: newName = name, description = snapshot.description } = labels;
      if (newName !== name && trees.named(tree).some((one) => one.name === newName)) {
        throw new VirtxError("duplicate", msg`it already has a snapshot "${newName}"`);
      }
      if (mode.isDryRun) return;
      const snapshots = tree.snapshots.map((one) =>
        one === snapshot ? { ...one, name: newName, description } : one
      );
      await vm.save({ ...tree, snapshots }, "updated");
      mode.guard?.record(labelsOf(snapshot), labelsOf({ ...snapshot, name: newName, description }));
      this.#o.log.info("snapshot updated", { vm: uuid, name, newName });
    });
  }

  async forget(uuid: string, control?: OperationControl): Promise<void> {
    await this.#change(uuid, "forget the snapshots of", STEADY, control, async (vm) => {
      requireNoLayers(vm);
      // Layers that the definition does not mention would keep the VM from starting.
      const { hypervisor, storage: { layers } } = this.#o;
      const left = await Promise.all(imageDisks(vm.domain.xml).map((disk) => layers.over(disk)));
      const ids = left.flat().map(layerId).join(" ");
      if (ids !== "") await hypervisor.setMetadata(uuid, markChange("forgotten", ids));
      await vm.save(trees.NO_SNAPSHOTS, "forgotten");
      control?.warn(safe(FORGOTTEN_FILES));
    });
  }

  readonly check: SnapshotUseCases["check"] = {
    take: (uuid, options) =>
      this.#change(uuid, "take a snapshot of", STEADY, DRY_RUN, (vm) => checkSnapshot(this.#o, vm, options)),
    delete: (uuid, name, _control, _id, guard) =>
      this.#change(uuid, "delete a snapshot of", STEADY, DRY_RUN, async (vm) => {
        await requireSnapshot(vm, name);
        guard?.check(trees.named(readTree(vm.domain.xml)).map(labelsOf));
      }, name),
    forget: async (uuid) => {
      await this.#change(uuid, "forget the snapshots of", STEADY, DRY_RUN, requireNoLayers);
      return FORGOTTEN_FILES;
    },
  };

  /**
   * Goes on with what a crash, another host or another operation has left. That includes a paused guest,
   * which may be waiting for the very room that an overlay takes.
   */
  async tidy(uuid: string, within?: RunningWork): Promise<void> {
    await this.#change(
      uuid,
      "merge the snapshots of",
      [...STEADY, Runstate.paused],
      { within },
      async (vm) => {
        await using _lease = await vm.leaseWhilePaused();
        await new Tidying(this.#o, vm).prepare(URGENT);
        await this.#tidy(vm, ALL);
      },
    );
  }

  /** Finishes what must come before the guest runs, or anything else is done with it. Needs the VM's lock. */
  async settle(uuid: string): Promise<void> {
    const xml = await this.#o.hypervisor.definition(uuid);
    try {
      if (!/isPaused|isReverting/.test(xml) && !await this.#hasSwitchedWhilePaused(uuid, xml)) return;
      await using vm = await LayeredVm.open(this.#o, uuid, "settle", [...STEADY, Runstate.paused]);
      await new Tidying(this.#o, vm).run(URGENT);
    } catch (error) {
      // What other tools or hosts have done is no reason to keep the VM from all else.
      if (!(error instanceof VirtxError) || error.kind !== "conflict") throw error;
      logFailure(this.#o.log, "warn", "cannot recover the snapshots of a VM", error, { vm: uuid });
    }
  }

  /** Such a guest must not write before the registry names its new top. */
  async #hasSwitchedWhilePaused(uuid: string, xml: string): Promise<boolean> {
    const { vms, hypervisor } = this.#o;
    if (vms.find(uuid, "settle").runstate !== Runstate.paused) return false;
    return trees.nextStep(readTree(xml), chainsIn(await hypervisor.liveXml(uuid)))?.kind === "merged";
  }

  /** See {@link planResumption}. Needs the VM's lock. */
  continuing(
    domain: DefinedDomain,
    { snapshot = "", hasQuota, hasGrant }: VmBootOptions,
    how: Start,
  ): Promise<Resumption> {
    return planResumption(this.#o, domain, find(readTree(domain.xml), snapshot), {
      ...how,
      hasQuota,
      hasGrant,
    });
  }

  /** @param deleted the name of the snapshot that the task deletes */
  async #change<T>(
    uuid: string,
    verb: string,
    allowed: readonly Runstate[],
    { signal, isDryRun, within }: Mode & {
      readonly signal?: AbortSignal;
      readonly within?: RunningWork | undefined;
    } = {},
    task: (vm: LayeredVm) => Promise<T> | T,
    deleted?: string,
  ): Promise<T> {
    const { vms, work, queue } = this.#o;
    return await work.onStorage(uuid, verb, async () => {
      await using vm = await LayeredVm.open(this.#o, uuid, verb, allowed, { isDryRun });
      const cannot = msg`Cannot ${vms.what(uuid, verb)}`;
      if (deleted !== undefined && queue.has(uuid, "reader")) {
        const { id = "" } = trees.named(readTree(vm.domain.xml)).find(({ name }) => name === deleted) ?? {};
        this.#requireUnread(uuid, cannot, id);
      }
      return await onStorage(cannot, async () => await task(vm));
    }, { kind: "snapshot", signal, isDryRun, within });
  }

  /** A request interrupts the merge, and the recovery repeats it later. Needs the VM's lock. */
  async #tidy(vm: LayeredVm, kinds: typeof ALL, control?: OperationControl): Promise<Tidying> {
    const { work, queue } = this.#o;
    using merge = work.hold(vm.uuid, "merge the snapshots of", { kind: "merge" });
    try {
      const signal = alsoAbortedBy(control?.signal, merge.signal, work.closing);
      const tidying = new Tidying(this.#o, vm, signal, control);
      // A merge would change the files under a reader. The recovery repeats it.
      const isRead = kinds === ALL && queue.has(vm.uuid, "reader");
      await tidying.run(isRead ? QUICK : kinds);
      if (isRead && trees.nextStep((await vm.read()).tree)) {
        this.#requireUnread(vm.uuid, msg`the merge has to wait`);
      }
      return tidying;
    } catch (error) {
      const isCancelled = error instanceof VirtxError && error.kind === "cancelled";
      throw isCancelled && merge.signal.aborted ? merge.signal.reason : error;
    }
  }

  /** Returns why litter is left. */
  async #tidyOrLeave(
    vm: LayeredVm,
    kinds: typeof ALL,
    control?: OperationControl,
  ): Promise<string | undefined> {
    try {
      await onStorage(msg`not now`, () => this.#tidy(vm, kinds, control));
    } catch (error) {
      if (isDefect(error)) throw error;
      logFailure(this.#o.log, "warn", "files of snapshots are left for later", error, { vm: vm.uuid });
      return errorMessage(error).replace("not now: ", "");
    }
  }
}

function requireNoLayers({ domain }: LayeredVm): void {
  const retained = Object.keys(retainedIn(domain.xml));
  const layered = retained.length > 0 ? Object.keys(readTree(domain.xml).disks) : [];
  // If other tools have merged an attached disk, forgetting has to remain as the way out.
  if (layered.length > 0 && layered.every((path) => retained.includes(path))) {
    const why = msg`the retained disk "${layered[0]}" has its latest data in their overlays`;
    throw new VirtxError("conflict", msg`${why}; delete the snapshots instead`);
  }
  const [disk] = [...chainsIn(domain.xml)].find(([, chain]) => chain.length > 1) ?? [];
  if (disk === undefined) return;
  throw new VirtxError(
    "conflict",
    msg`disk "${disk}" still has their overlays; delete the snapshots, or merge the overlays first (virsh
      blockcommit --active --pivot)`,
  );
}

async function requireSnapshot(vm: LayeredVm, name: string): Promise<void> {
  find((await vm.read()).tree, name);
}

/** @param id of the snapshot that had the name when the caller chose it */
function find(tree: trees.SnapshotTree, name: string, id?: string): trees.SnapshotRecord {
  const found = trees.named(tree).find((one) => one.name === name);
  if (found !== undefined && found.id !== (id ?? found.id)) {
    throw new VirtxError("conflict", msg`snapshot "${name}" was replaced meanwhile`);
  }
  if (found !== undefined) return found;
  throw new VirtxError("no_such_snapshot", msg`it has no snapshot "${name}"; see [virtx snapshot list]`);
}
