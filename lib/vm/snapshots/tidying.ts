// SPDX-License-Identifier: GPL-2.0-or-later
import { mirrorTo } from "../../domain_xml/checks/disk_files.ts";
import { guestTarget } from "../../domain_xml/live/plan.ts";
import { chainsIn } from "../../domain_xml/copies/snapshots.ts";
import { variablesFile } from "../../domain_xml/copies/variables.ts";
import { DomainState } from "../../libvirt/bindings/constants.ts";
import { patientPoll } from "../../libvirt/calls/job_poll.ts";
import { errorMessage, VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import { variablesPath } from "../../model/paths.ts";
import * as trees from "../../model/storage/snapshot_tree.ts";
import { isTemporaryLayer, released } from "../../model/storage/temporary_layers.ts";
import { allInOrder } from "../../std/concurrently.ts";
import { delay } from "../../std/delay.ts";
import { isSameData } from "../../std/json.ts";
import { beginPause, endPause, whilePaused } from "../owed/pauses.ts";
import type { CopyProgress } from "../mirrors/copy_pace.ts";
import { MirrorJob } from "../mirrors/mirror_job.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { LayeredVm, LayeredVmOptions, LayerState } from "./layered_vm.ts";
import { deleteNative, rollBackNative } from "./native.ts";
import { BitmapMerges } from "./bitmaps.ts";
import { readState, tpmStateIn } from "./saved_state.ts";
import { tpmOf } from "../../domain_xml/copies/left_behind.ts";
import type { ChangeOutcome } from "../interfaces/use_cases.ts";
import { isDefect } from "../../diagnostics/defect.ts";
import { snapshotsWith } from "../../model/storage/retained_disks.ts";
import { onStorage } from "../../posix/storage_error.ts";
import { otherFirmwareOf } from "../../domain_xml/copies/snapshot_firmware.ts";
import { showDomain } from "../../domain_xml/show.ts";

/** How often libvirt is asked whether a merge is ready: soon at first, because most are small. */
const FIRST_LOOK_MS = 4, LOOK_MS = 250;
const MERGE = "the merge of a snapshot";

/** The steps that must come before the guest runs, and those that copy no data. */
export const URGENT: readonly trees.TidyStep["kind"][] = ["merged", "resume", "variables"];
export const QUICK: readonly trees.TidyStep["kind"][] = [...URGENT, "forget", "remove", "release"];
export const ALL: readonly trees.TidyStep["kind"][] = [...QUICK, "merge"];

/**
 * Removes and merges the litter in a VM's tree of snapshots, see model/storage/snapshot_tree.ts. Each step
 * can be interrupted and repeated: the guest and all snapshots read the same data before, during and after
 * it.
 */
export class Tidying {
  /** Whether it is known that no overlay of another VM builds on this VM's files. */
  #hasNoClones = false;
  /** The files of the layers that such overlays need, each with the reason. */
  readonly #kept = new Map<string, string>();

  readonly #bitmaps: BitmapMerges;
  /** The entry of the last retained disk that went to the trash. */
  trash: ChangeOutcome["trash"];

  /** @param signal ends a merge */
  constructor(
    private readonly o: LayeredVmOptions,
    private readonly vm: LayeredVm,
    private readonly signal?: AbortSignal,
    private readonly control?: OperationControl,
  ) {
    this.#bitmaps = new BitmapMerges(o);
  }

  /**
   * Like {@link run}, for a caller that saves before it touches a file. A tidy VM then needs no write.
   * A layer that has to stay is no obstacle. No copy may be running, since this releases its snapshot.
   */
  async prepare(kinds: readonly trees.TidyStep["kind"][]): Promise<LayerState> {
    let state = await this.vm.read();
    if (trees.nextStep(state.tree, state.chains)) state = await this.#run(kinds);
    const tree = released(state.tree);
    if (tree === state.tree) return state;
    await this.vm.save(tree, "deleted");
    return await this.#run(kinds);
  }

  /**
   * Takes steps until none of these kinds is next.
   * @throws VirtxError disk_in_use, at the end, if a layer has to stay for another VM's overlay
   */
  async run(kinds: readonly trees.TidyStep["kind"][]): Promise<void> {
    await this.#run(kinds);
    const [reason] = this.#kept.values();
    if (reason !== undefined) throw new VirtxError("disk_in_use", reason);
  }

  /** Returns the state at the end. */
  async #run(kinds: readonly trees.TidyStep["kind"][]): Promise<LayerState> {
    for (;;) {
      const state = await this.vm.read();
      const kept = [...this.#kept.keys()];
      const step = trees.nextStep(state.tree, state.chains, kept);
      // The guest may be paused for this step, which touches no file: one write, after it, is enough.
      const isPivot = step?.kind === "merged" && trees.childrenOf(state.tree, step.layer).length === 0;
      if (!isPivot) await this.vm.record(state.xml);
      if (step === undefined || !kinds.includes(step.kind)) return state;
      if (step.kind === "remove" && await this.#mustStay(trees.fileOf(step.layer))) continue;
      if (step.kind === "release") await this.#orKeep(step.disk, () => this.#release(state.tree, step.disk));
      else if (step.kind === "merge" && state.tree.retained?.[step.layer.disk]) {
        await this.#orKeep(trees.fileOf(step.layer), () => this.#mergeRetained(state, step.layer));
      } else if (step.kind === "merge") await this.#merge(state, step.layer);
      else {
        await this.#take(state, step);
        await this.o.fault?.(`snapshot.${step.kind}.done`);
        const tree = trees.after(state.tree, step), next = trees.nextStep(tree, state.chains, kept);
        // Forgetting can be repeated, so it need not be saved before a merge that saves the tree anyway.
        const isSavedNext = step.kind === "forget" && next?.kind === "merge" && kinds.includes("merge") &&
          trees.childrenOf(tree, next.layer).length === 0 && !tree.retained?.[next.layer.disk];
        const edit = step.kind === "merged"
          ? await this.#bitmaps.record(state.tree, step.layer, isPivot && state.used.has(step.layer.disk))
          : undefined;
        await (isSavedNext
          ? this.#merge({ ...state, tree }, next.layer)
          : this.vm.save(tree, step.kind, edit));
      }
    }
  }

  /** A retained disk may have been replaced because it is damaged. That must not hold up the others. */
  async #orKeep(file: string, task: () => Promise<void>): Promise<void> {
    try {
      await onStorage(msg`"${file}" stays`, task);
    } catch (error) {
      if (isDefect(error) || this.signal?.aborted) throw error;
      this.#kept.set(file, errorMessage(error));
    }
  }

  async #mergeRetained(state: LayerState, layer: trees.Layer): Promise<void> {
    const { storage, cloneBases } = this.o;
    const { tree } = state;
    const { disk } = layer;
    if (snapshotsWith(tree, disk).length === 0 && await storage.disks.mark(disk) === undefined) {
      // Somebody has deleted its own file, so the layers are of no use.
      return await this.vm.save(trees.withTops(tree, [{ disk, id: "" }]), "merge");
    }
    const reason = await cloneBases.whyNeeded(this.vm.uuid, disk);
    if (reason !== undefined) throw new VirtxError("disk_in_use", reason);
    await this.#merge(state, layer);
  }

  async #release(tree: trees.SnapshotTree, path: string): Promise<void> {
    const { storage, owners, monitor, fault } = this.o;
    const { uuid: vm, summary: { name } } = this.vm.domain;
    const { entry: id = "", isDeleted } = tree.retained?.[path] ?? {};
    const mark = isDeleted && await storage.disks.mark(path);
    if (mark && (await owners.users([path], vm, "any")).size === 0) {
      const removal = {
        id,
        vm,
        name,
        host: monitor.uuid,
        xml: undefined,
        files: [{ path, mark }],
        now: false,
      };
      const { failures, until } = await storage.files.discard(removal);
      if (failures.length > 0) throw new VirtxError("storage", failures.join("; "));
      if (until !== undefined) this.trash = { id, until };
    }
    await fault?.("snapshot.release.done");
    await this.vm.save(trees.after(tree, { kind: "release", disk: path }), "release");
  }

  async #revertTpm(xml: string, snapshot: trees.SnapshotRecord): Promise<void> {
    const { storage } = this.o;
    const { uuid } = this.vm;
    // A disk that is not in the snapshot may need the present keys.
    await storage.states.install(uuid, await tpmStateIn(storage, await readState(storage, snapshot)), {
      keepsOld: true,
    });
    await storage.tpm.publish(tpmOf(uuid, xml));
  }

  async #mustStay(file: string): Promise<boolean> {
    const reason = this.#hasNoClones ? undefined : await this.o.cloneBases.whyNeeded(this.vm.uuid, file);
    if (reason !== undefined) this.#kept.set(file, reason);
    return reason !== undefined;
  }

  async #take(
    { xml, live, tree, used }: LayerState,
    step: Exclude<trees.TidyStep, { kind: "release" }>,
  ): Promise<void> {
    const { layers, variables } = this.o.storage;
    const { uuid } = this.vm;
    switch (step.kind) {
      case "merged": {
        const [, parent = ""] = trees.chainOf(tree, step.layer);
        // QEMU has changed the header of the child that it has open.
        const closed = trees.childrenOf(tree, step.layer).map(trees.fileOf)
          .filter((file) => !used.get(step.layer.disk)?.includes(file));
        for (const file of closed) if (await layers.find(file)) await layers.rebase(file, parent);
        return;
      }
      case "resume":
        return await endPause(this.o, uuid);
      case "variables": {
        const snapshot = tree.snapshots.find(({ id }) => id === tree.current);
        if (snapshot && live === undefined) await rollBackNative(this.o, uuid, xml, snapshot);
        if (snapshot && live === undefined && tree.revertsTpm) await this.#revertTpm(xml, snapshot);
        if (snapshot === undefined || live !== undefined || variablesFile(xml) !== variablesPath(uuid)) {
          return;
        }
        // Those of plain UEFI would silently turn Secure Boot off.
        if (otherFirmwareOf(xml, snapshot.id, showDomain(uuid, xml).def)) return;
        const file = await layers.find(trees.sideFile(snapshot, "fd"));
        return file === undefined ? undefined : await variables.restore(uuid, file);
      }
      case "forget":
        await deleteNative(this.o, xml, step.snapshot);
        await allInOrder(
          [
            trees.sideFile(step.snapshot, "memory"),
            trees.sideFile(step.snapshot, "fd"),
            ...trees.stateFiles(step.snapshot),
          ].map((file) => layers.remove(file)),
        );
        return;
      default:
        return await layers.remove(trees.fileOf(step.layer));
    }
  }

  async #merge(state: LayerState, layer: trees.Layer): Promise<void> {
    const { hypervisor, storage: { layers }, cloneBases, fault } = this.o;
    const { tree, live, used } = state;
    const chain = trees.chainOf(tree, layer);
    await cloneBases.requireNone(this.vm.domain, "merge the snapshots of");
    await using _room = isTemporaryLayer(tree, layer)
      ? await layers.promiseRoomToMergeReserved(chain)
      : await layers.promiseRoomToMerge(chain);
    this.#hasNoClones = true;
    const isOpen = used.get(layer.disk)?.includes(trees.fileOf(layer)) === true;
    await this.#bitmaps.prepare(tree, layer, isOpen);
    if (live !== undefined && isOpen) {
      return await this.#mergeInGuest(tree, layer, guestTarget(live, layer.disk) ?? "");
    }
    await layers.merge(chain, this.signal);
    await fault?.("snapshot.merge.done");
    await this.#take(state, { kind: "merged", layer });
    await this.vm.save(
      trees.after(tree, { kind: "merged", layer }),
      "merge",
      await this.#bitmaps.record(tree, layer, false),
    );
    // Other tools may have started the VM with the layer just before. Then it has data again.
    const now = live === undefined && await hypervisor.isActive(this.vm.uuid) &&
      chainsIn(await hypervisor.liveXml(this.vm.uuid));
    if (now && now.get(layer.disk)?.includes(trees.fileOf(layer))) await this.vm.save(tree, "unmerge");
  }

  /**
   * QEMU merges, and drops the layer from its chain. If that is the top, the guest is paused until the
   * registry names the parent: a restart with the old top would hide what the guest writes from then on.
   */
  async #mergeInGuest(tree: trees.SnapshotTree, layer: trees.Layer, target: string): Promise<void> {
    const { hypervisor, fault } = this.o;
    const { uuid } = this.vm;
    const isTop = trees.topOf(tree, layer.disk).id === layer.id;
    const [file = "", parent = ""] = trees.chainOf(tree, layer);
    const children = trees.childrenOf(tree, layer).map(trees.fileOf);
    const commit = () => hypervisor.mirrors.commit(uuid, target, { file, parent, isTop }, children);
    const checkCancelled = (): void => {
      if (this.signal?.aborted) throw new VirtxError("cancelled", msg`it was cancelled`);
    };
    using job = new MirrorJob(this.o, {
      vm: { uuid, name: this.vm.domain.summary.name },
      path: layer.disk,
      target,
      checkCancelled,
      whilePaused: (task) =>
        whilePaused(this.o, this.vm.uuid, MERGE, async () => {
          const result = await task();
          await this.o.fault?.("snapshot.scanned");
          return result;
        }),
    });
    const cancelAndThrow = async (error: unknown): Promise<never> => {
      if (mirrorTo(await hypervisor.liveXml(uuid), parent)) await hypervisor.mirrors.cancel(uuid, target);
      throw error;
    };
    const isBegun = (await hypervisor.mirrors.progress(uuid, target)).exists;
    if (!isBegun) await this.#bitmaps.dropUnmergeable(uuid, [file, parent], target);
    if (isBegun) {
      // An earlier virtxd has begun it. Its mirror may have missed writes, so that one is begun again.
      const live = await hypervisor.liveXml(uuid);
      if (isTop && mirrorTo(live, parent) && !await hypervisor.mirrorSafety.isProven(uuid, live)) {
        return await hypervisor.mirrors.cancel(uuid, target);
      }
    } else if (isTop) await job.start(commit).catch(cancelAndThrow);
    else await commit();
    await fault?.("snapshot.merging");
    this.control?.follow(() => job.progress);
    const poll = patientPoll(hypervisor, async (): Promise<"merged" | "ready" | CopyProgress | undefined> => {
      const { exists, ...progress } = await hypervisor.mirrors.progress(uuid, target);
      const live = await hypervisor.liveXml(uuid);
      // libvirt shortens the chain before it ends the job and takes QEMU's write access back.
      if (!chainsIn(live).get(layer.disk)?.includes(file)) return exists ? undefined : "merged";
      if (!exists) throw new VirtxError("storage", msg`QEMU has stopped merging: a pool is full or fails`);
      return isTop && mirrorTo(live, parent)?.isReady ? "ready" : progress;
    });
    for (let ms = FIRST_LOOK_MS;; ms = Math.min(2 * ms, LOOK_MS)) {
      const state = await poll();
      if (state === "merged") return;
      if (state === "ready") return await this.#switchOver(tree, layer, target);
      if (this.signal?.aborted) {
        await hypervisor.mirrors.cancel(uuid, target);
        checkCancelled();
      }
      if (state && isTop) await job.follow(state).catch(cancelAndThrow);
      else if (state) job.show(state);
      await delay(ms);
    }
  }

  async #switchOver(tree: trees.SnapshotTree, layer: trees.Layer, target: string): Promise<void> {
    const { hypervisor, fault } = this.o;
    const { uuid } = this.vm;
    // A guest that somebody else has paused stays so.
    const isRunning = (await hypervisor.state(uuid)).state !== DomainState.paused;
    // With this in the tree, whoever resumes the guest first records which file it writes to.
    if (isRunning) await this.vm.save({ ...tree, isPaused: true }, "pausing");
    using paused = new DisposableStack();
    let isDone = false;
    try {
      if (isRunning) paused.use(await beginPause(this.o, uuid, MERGE));
      await fault?.("snapshot.paused");
      await hypervisor.mirrors.switchOver(uuid, target);
      await fault?.("snapshot.switched");
      // libvirt has usually put the parent into the definition. Then the tree can follow after the pause.
      const xml = await hypervisor.definition(uuid);
      if (!isRunning || !isSameData(chainsIn(xml).get(layer.disk), trees.chainOf(tree, layer).slice(1))) {
        return;
      }
      await this.vm.record(xml);
      await endPause(this.o, uuid);
      await fault?.("snapshot.resumed");
      const edit = await this.#bitmaps.record(tree, layer, true);
      await this.vm.save(trees.after(tree, { kind: "merged", layer }), "merged", edit); // it also clears isPaused
      isDone = true;
    } finally {
      if (!isDone) await this.#run(URGENT);
    }
  }
}
