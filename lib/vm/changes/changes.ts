// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * This directory has the parts from which the planners in ../lifecycle/ build a change: the checks of a
 * definition, and the steps for disks, guests, snapshots and firmware. This file applies them.
 *
 * The state machine of a create, update or delete. The boxes are the phases of the change's journal record.
 * Every other state is an end, at which the record is removed.
 *
 * ```text
 *   create, update                                                delete
 *         |                                                         |
 *         v          disks, libvirt and registry have the change,   v
 *   +------------+   or it can no longer be reverted          +-------------+
 *   |  prepared  |------------------------------------------->|  committed  |
 *   +------------+                                            +-------------+
 *      |      |                                                 |    |    |
 *      |      |      recovery finds that another host           |    |    | libvirt refuses
 *      |      |      holds the VM                               |    |    | a delete
 *      |      +------------------> given up <-------------------+    |    v
 *      |                                                             |  called off
 *      | a step fails, the client cancels,     old disks are removed |
 *      | or recovery finds the record          and records released  |
 *      v                                                             v
 *    undone                                                       finished
 * ```
 *
 * While prepared, a change claims the VM, its name and its disks (../ownership/), creates the new disks, and
 * writes the definition to libvirt and then to the registry. Old disks go only once it is committed.
 *
 * If virtxd dies, or undoing or finishing fails, the record keeps its phase and the change is "unsettled".
 * Recovery (settlement.ts) takes it from there: at startup, every few seconds, and before the next operation
 * on the VM. Meanwhile unsettled_changes.ts keeps the result pending for the client.
 */
import { logFailure, unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { inNetworkPool, supports } from "../../model/storage/disk_ref.ts";
import { errorDetail, VirtxError } from "../../model/error.ts";
import { msg, safe } from "../../model/message.ts";
import type { Change } from "../../registry/change.ts";
import type { Journal } from "../../registry/journal.ts";
import type { Registry } from "../../registry/registry.ts";
import type { SecretDefinitions } from "../../registry/secret_definitions.ts";
import { awaitedLater } from "../../std/background.ts";
import type { Clock } from "../../std/clock.ts";
import { allInOrder, forEachConcurrently } from "../../std/concurrently.ts";
import type { FaultHook } from "../../std/fault.ts";
import { alsoAbortedBy } from "../../std/notices.ts";
import type { FileMark } from "../../storage/drivers/file_mark.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { type OperationControl, unlessCancelled } from "../operations/operation_handle.ts";
import { type DiskOwners, YOUNG_MS } from "../ownership/disk_owners.ts";
import type { LastOwners } from "../ownership/last_owners.ts";
import type { NameClaims } from "../ownership/name_claims.ts";
import { disksOf, mayHold } from "../ownership/registered_disks.ts";
import type { VmHolders } from "../ownership/vm_holders.ts";
import { type ChangeOutcome, withWarning } from "../interfaces/use_cases.ts";
import { type ChangePlan, gained, lost, named, nameIn } from "./change_plan.ts";
import { removeDepartingBitmaps } from "./departing_bitmaps.ts";
import { DiskRemoval } from "./disk_removal.ts";
import { provisioned } from "./disks.ts";
import { LibvirtStep, overtaken } from "./libvirt_step.ts";
import { nameTaken, requireNone } from "./obstacles.ts";
import type { SharedDefinitions } from "./shared_definitions.ts";
import { StateStep } from "./state_step.ts";
import { type ChangeEnd, UnsettledChanges } from "./unsettled_changes.ts";
import type { RemoteVms } from "../ownership/remote_vms.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { withStreamedDisks } from "./streamed_disks.ts";
import { withholdSecrets } from "../../domain_xml/secrets.ts";
import { isSnapshotFile } from "../../model/storage/snapshot.ts";
import { retainedIn } from "../../domain_xml/copies/claimed_disks.ts";
import { readBack } from "./read_back.ts";
import { promiseRoom } from "./promised_room.ts";
import type { PauseOptions } from "../owed/pauses.ts";

/** After an outage of the storage there may be many half-done changes, and one of them may hang. */
const SETTLED_AT_ONCE = 8;

/** Dependencies of {@link Changes}. */
export interface ChangesOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: Pick<HostMonitor, "expectRefresh">;
  readonly owed: PauseOptions["owed"];
  readonly storage: Pick<
    Storage,
    | "disks"
    | "files"
    | "images"
    | "layers"
    | "leases"
    | "paths"
    | "room"
    | "seeds"
    | "states"
    | "streamPins"
    | "trash"
    | "variables"
  >;
  readonly shared: SharedDefinitions;
  readonly registry: Registry;
  readonly journal: Journal;
  readonly secrets: SecretDefinitions;
  /**
   * Definitions with passwords of VMs in the trash, by the change that deleted them. They never leave this
   * host.
   */
  readonly trashSecrets: SecretDefinitions;
  /** This host's UUID. */
  readonly host: string;
  readonly owners: Pick<DiskOwners, "take" | "hold" | "release" | "users">;
  readonly lastOwners?: LastOwners | undefined;
  readonly holders: Pick<VmHolders, "take" | "release" | "elsewhere">;
  readonly nameClaims: Pick<NameClaims, "take">;
  readonly remoteVms: Pick<RemoteVms, "obstacles">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly fault?: FaultHook | undefined;
}

/**
 * Changes a VM's definition together with its disks and its file in the registry: all or nothing, even after
 * kill -9.
 *
 * The plan is written to the journal before anything is done ("prepared"). A change is decided when the
 * journal says "committed". That is when disks, libvirt and registry have the new state, but for a deletion
 * it is at the start, since UEFI variables and disks cannot be brought back. Recovery undoes a prepared
 * change, unless a guest already uses its result, and finishes a committed one. Both are idempotent, so they
 * may be interrupted as well.
 */
export class Changes {
  readonly #o: ChangesOptions;
  readonly #libvirt: LibvirtStep;
  readonly #state: StateStep;
  readonly #removal: DiskRemoval;
  readonly #unsettled = new UnsettledChanges();

  constructor(options: ChangesOptions) {
    this.#o = options;
    this.#libvirt = new LibvirtStep(options);
    this.#state = new StateStep(options);
    this.#removal = new DiskRemoval({ ...options, state: this.#state });
  }

  /** Whether the journal has a change that could not be settled. {@link settleAll} tries again. */
  get unsettled(): boolean {
    return this.#unsettled.vms.length > 0;
  }

  /**
   * Carries the plan out. It can be cancelled until all disks exist.
   * @throws what the failing step threw, after undoing the others. If they cannot be undone either (libvirt
   * went away), an UnsettledChange; the change stays in the journal for {@link settleAll}.
   */
  async apply(plan: ChangePlan, control?: OperationControl): Promise<ChangeOutcome> {
    plan = await withStreamedDisks(this.#o.storage, plan);
    const prepared: Change = {
      id: crypto.randomUUID(),
      op: plan.op,
      vm: plan.vm,
      phase: "prepared",
      startedAt: this.#o.clock(),
      oldXml: plan.oldXml,
      newXml: plan.newXml,
      ...(plan.secret && { secret: true }),
      created: plan.provision.map((planned) => planned.created),
      removed: [...plan.remove.keys()],
      ...(plan.remove.size > 0 && { marks: Object.fromEntries(plan.remove.entries().filter(isMarked)) }),
      ...(plan.removeNow && { now: true }),
      ...(plan.untilEmptied && { untilEmptied: true }),
      ...(plan.keepsFirmware && { keepsFirmware: true }),
      ...(plan.pruned && { pruned: true }),
      ...(plan.replaces && { replacedBy: plan.replaces.by }),
      ...(plan.copies && { copies: plan.copies }),
    };
    if (plan.newXml === undefined) {
      const committed: Change = { ...prepared, phase: "committed" };
      await this.#begin(committed);
      return await this.#carryOut(committed);
    }
    await using _room = await promiseRoom(this.#o.storage, plan, control);
    control?.follow(() => provisioned(this.#o.storage, plan.provision));
    // qemu-img works in memory while the change is recorded and takes its disks.
    await using drafting = new AsyncDisposableStack();
    const ended = new AbortController();
    const drafts = plan.provision.map(({ disk }) =>
      awaitedLater(this.#o.storage.disks.draft(disk, alsoAbortedBy(control?.signal, ended.signal)))
    );
    drafting.defer(async () => {
      ended.abort();
      await Promise.allSettled(drafts);
    });
    if (plan.secret) await this.#o.secrets.write(prepared.id, plan.secret);
    await this.#begin(prepared);
    let hasFiles = false;
    let isDefined = false;
    let doubt: string | undefined;
    let uncopied: string | undefined;
    let altered: string | undefined;
    try {
      await this.#faultPoint(prepared, "prepared");
      await this.#take(prepared, plan);
      await this.#faultPoint(prepared, "taken");
      await plan.confirm?.(gained(prepared));
      hasFiles = true;
      for (const [at, { disk, created }] of plan.provision.entries()) {
        await this.#o.storage.disks.provision(created, { ...disk, draft: await drafts[at] }, control?.signal);
        await this.#faultPoint(prepared, "provisioned");
      }
      unlessCancelled(control, msg`Cannot ${safe(plan.op)} ${named(plan)}`);
      isDefined = plan.copies === "mirror"; // libvirt itself writes the copy into the definition
      const present = await plan.complete?.();
      if (this.#o.clock() - prepared.startedAt > YOUNG_MS / 2) await this.#claimName(plan, prepared.id);
      if (plan.replaces) {
        uncopied = await this.#state.replace(prepared, plan.replaces.state);
        await this.#faultPoint(prepared, "replaced");
      }
      isDefined = true;
      const defined = await this.#libvirt.define(plan, plan.secret?.newXml ?? plan.newXml, present);
      isDefined = defined !== undefined || plan.copies === "mirror";
      if (defined === undefined) throw overtaken(plan, "other tools have changed its definition meanwhile");
      await this.#faultPoint(prepared, "defined");
      altered = readBack(plan, defined);
      await this.#register(plan.vm);
      await this.#faultPoint(prepared, "registered");
      // Whoever deletes an image from now on finds this VM.
      for (const { disk } of plan.provision) {
        if (disk.linked && !inNetworkPool(disk.path)) {
          await this.#o.storage.images.requireKept(disk.image ?? "");
        }
      }
      await plan.verify?.();
      await this.#libvirt.requireCopiesCurrent(plan, prepared);
      doubt = await this.#libvirt.doubtOf(plan, prepared, defined);
    } catch (error) {
      // What another host has just created at these paths must stay, also empty directories.
      return await this.#abandon(hasFiles ? prepared : { ...prepared, created: [] }, error, isDefined);
    }
    const outcome = await this.#decide(plan.hasGuest ? await this.#markedAgain(prepared) : prepared);
    return [doubt, uncopied, altered].map((text) => text && safe(text)).reduce(withWarning, outcome);
  }

  /**
   * Marks the files that a guest has given up as they are now. They have grown if the guest has written to
   * them meanwhile, or if QEMU has stored its record of changes in them, and would count as other files.
   */
  async #markedAgain(change: Change, isWanted: (path: string) => boolean = () => true): Promise<Change> {
    const { storage, log } = this.#o;
    if (change.marks === undefined) return change;
    const marks = { ...change.marks };
    for (const [path, { inode, born }] of Object.entries(marks)) {
      if (!supports(path, "trash") || !isWanted(path)) continue;
      const now = await storage.disks.mark(path).catch(unlessDefect(log, "cannot inspect a disk", { path }));
      if (now && now.inode === inode && now.born === born) marks[path] = now;
    }
    return { ...change, marks };
  }

  /**
   * Finishes or undoes every change in the journal, each under the lock of its VM. Those that cannot be
   * settled yet stay there, see {@link unsettled}.
   */
  async settleAll(locked: (vm: string, task: () => Promise<void>) => Promise<void>): Promise<void> {
    const vms = new Set(this.#unsettled.vms);
    for (const { vm } of await this.#o.journal.list()) vms.add(vm);
    await forEachConcurrently(SETTLED_AT_ONCE, vms, (vm) => locked(vm, () => this.#settleAllOf(vm)));
  }

  /**
   * Settles the half-done changes of a VM before the next operation on it, which a later undo would destroy.
   * Needs the VM's lock.
   * @returns whether there was anything to settle
   * @throws VirtxError why it cannot be settled yet
   */
  async settle(vm: string): Promise<boolean> {
    if (!this.#unsettled.has(vm)) return false;
    await this.#settleAllOf(vm);
    if (!this.#unsettled.has(vm)) return true;
    const what = msg`an earlier change of it stopped half-way and cannot be recovered yet`;
    throw VirtxError.wrap(this.#unsettled.reason(vm), what);
  }

  async #settleAllOf(vm: string): Promise<void> {
    const found = await this.#o.journal.list(vm);
    this.#unsettled.begin(vm, found);
    for (const change of found) {
      const { op, phase } = change;
      try {
        const { end, outcome } = await this.#settle(change);
        this.#o.log.info("recovered a change found half done", { vm, op, phase, outcome: end });
        this.#unsettled.ended(change, end, outcome);
      } catch (error) {
        if (calledOff(change, error)) {
          this.#unsettled.calledOff(change, error);
          continue;
        }
        this.#unsettled.keep(vm, error);
        logFailure(this.#o.log, "warn", "cannot recover a change found half done yet", error, {
          vm,
          op,
          phase,
        });
      }
    }
  }

  async #settle(change: Change): Promise<{ readonly end: ChangeEnd; readonly outcome: ChangeOutcome }> {
    const holder = await this.#o.holders.elsewhere(change.vm);
    if (holder !== undefined) {
      await this.#giveUp(change, holder);
      return { end: "given up", outcome: {} };
    }
    await this.#requireTrusted(change);
    const others = await this.#othersOf(change);
    if (change.phase === "prepared") {
      if (!await this.#libvirt.cannotRevert(change) && await this.#undo(change, others)) {
        return { end: "undone", outcome: {} };
      }
      // The old top layer has grown during the move. Left behind, it would block the next disk at that path.
      if (change.copies === "mirror") change = await this.#markedAgain(change, isSnapshotFile);
      await this.#o.journal.write({ ...change, phase: "committed" });
      await this.#register(change.vm);
    }
    return { end: "finished", outcome: await this.#finish(change, others) };
  }

  /** Writes the first record of a change. If that fails, nothing has changed. */
  async #begin(change: Change): Promise<void> {
    try {
      await this.#o.journal.write(change);
    } catch (error) {
      const failure = VirtxError.wrap(error, msg`The ${safe(change.op)} of ${named(change)} was not started`);
      try {
        await this.#forget(change); // it may have been written nevertheless
      } catch (unremoved) {
        logFailure(this.#o.log, "warn", "cannot determine yet whether a change was recorded", unremoved, {
          vm: change.vm,
          op: change.op,
        });
        throw this.#unsettled.stopped({ ...change, phase: "prepared" }, error);
      }
      throw failure;
    }
  }

  /** Checks definitions in the journal, since others can write to the shared storage. */
  async #requireTrusted({ id, vm, phase, oldXml, newXml, secret }: Change): Promise<void> {
    const known = await this.#libvirt.definition(vm);
    const defines = phase === "prepared" ? oldXml : known === undefined ? newXml : undefined;
    if (defines === undefined) return;
    // Only root on this host can write the copy with passwords.
    const ownCopy = secret ? (await this.#o.secrets.read(id))?.oldXml : undefined;
    const isOwn = ownCopy !== undefined && withholdSecrets(ownCopy) === defines;
    this.#o.shared.require(defines, { vm, from: "journal", known: isOwn ? defines : known });
  }

  /** Commits the change. From here on it is in force, whatever happens. */
  async #decide(prepared: Change): Promise<ChangeOutcome> {
    const committed: Change = { ...prepared, phase: "committed" };
    try {
      await this.#o.journal.write(committed);
    } catch (error) {
      throw this.#unsettled.stopped(prepared, error);
    }
    return await this.#carryOut(committed);
  }

  async #carryOut(committed: Change): Promise<ChangeOutcome> {
    try {
      await this.#faultPoint(committed, "committed");
      return await this.#finish(committed);
    } catch (error) {
      throw calledOff(committed, error) ? error : this.#unsettled.stopped(committed, error);
    }
  }

  /** @param others see {@link #othersOf}; needed for a change that recovery found */
  async #finish(change: Change, others = NOBODY): Promise<ChangeOutcome> {
    const { storage, registry, owners, holders } = this.#o;
    // First, so that the data of a deleted VM is never without its owner.
    await this.#o.lastOwners?.vmOwners?.follow(change, others !== NOBODY);
    if (change.newXml === undefined) {
      try {
        await this.#libvirt.release(change);
      } catch (error) {
        if (calledOff(change, error)) await this.#forget(change);
        throw error;
      }
      await this.#faultPoint(change, "undefined");
      await registry.remove(change.vm);
      await this.#faultPoint(change, "unregistered");
    } else if (await this.#libvirt.definition(change.vm) === undefined) {
      await this.#libvirt.redefine(change, change.newXml);
      await this.#register(change.vm);
    }
    const unresumed = await this.#libvirt.resumeMoved(change);
    await this.#libvirt.releaseVolumes(change, lost(change));
    for (const created of change.created) await storage.disks.commit(created);
    await this.#faultPoint(change, "kept");
    const taken = await owners.hold(change.vm, lost(change).filter((path) => change.removed.includes(path)));
    const running = await this.#libvirt.startedWith(change);
    const users = new Map([
      ...others,
      ...taken,
      ...running.map((path) => [path, "the VM itself, which runs with it"] as const),
    ]);
    const removed = this.#unlessTaken(change, change.removed, users);
    await removeDepartingBitmaps(this.#o, change);
    await this.#recordOwner(change, users, others !== NOBODY);
    const discarded = await this.#removal.discard({ ...change, removed });
    const spared = change.removed.filter((path) => users.has(path) && !running.includes(path))
      .map((path) => msg`disk "${path}" is kept: it belongs to ${users.get(path)}`);
    const ended = [await this.#removal.endLeases(change, running), unresumed];
    const outcome = [...spared, ...ended.map((text) => text && safe(text))].reduce(withWarning, discarded);
    if (change.newXml === undefined && outcome.trash === undefined) {
      await this.#o.trashSecrets.remove(change.id);
    }
    await this.#faultPoint(change, "deleted");
    if (change.newXml === undefined) await storage.seeds.delete(change.vm);
    if (change.newXml === undefined) await holders.release(change.vm);
    await owners.release(
      change.vm,
      lost(change).filter((path) => !others.has(path) && !running.includes(path)),
    );
    await this.#faultPoint(change, "released");
    await this.#forget(change);
    if (running.length === 0) return outcome;
    const kept = `kept, as other tools started the VM with it meanwhile: ${running.join(", ")}`;
    return withWarning(outcome, safe(kept));
  }

  /**
   * @param others see {@link #othersOf}; needed for a change that recovery found
   * @param isDefined whether libvirt may have the new definition
   * @returns false if a guest uses the result of the change, which must then be finished
   */
  async #undo(change: Change, others = NOBODY, isDefined = true): Promise<boolean> {
    if (isDefined && !await this.#libvirt.retract(change)) return false;
    await this.#libvirt.resumeMoved(change);
    await this.#libvirt.releaseVolumes(change, gained(change));
    await this.#state.putBack(change);
    if (change.oldXml === undefined) await this.#o.registry.remove(change.vm);
    else await this.#register(change.vm);
    if (change.oldXml === undefined && change.copies) await this.#o.storage.variables.removeCopy(change.vm);
    await this.#faultPoint(change, "reverted");
    const own = new Set(this.#unlessTaken(change, change.created.map(({ path }) => path), others));
    for (const created of change.created.toReversed()) {
      await (own.has(created.path)
        ? this.#o.storage.disks.undo(created)
        : this.#o.storage.disks.commit(created));
    }
    if (change.oldXml === undefined) await this.#o.holders.release(change.vm);
    await this.#o.owners.release(change.vm, gained(change), change.id);
    await this.#faultPoint(change, "released");
    await this.#forget(change);
    return true;
  }

  /**
   * Keeps track of who owns disks without a VM.
   * @param users the disks that are in use by now
   * @param isLate whether recovery found the change
   */
  async #recordOwner(change: Change, users: ReadonlyMap<string, string>, isLate: boolean): Promise<void> {
    const { lastOwners } = this.#o, { oldXml = "", newXml, removed } = change;
    const left = lost(change).filter((path) => !users.has(path));
    // The trash has the definition of a deleted VM, which tells the owner.
    const deleted = newXml === undefined ? left.filter((path) => removed.includes(path)) : [];
    await lastOwners?.supersede(gained(change), newXml, change.created.map(({ path }) => path));
    await lastOwners?.supersede(deleted);
    await lastOwners?.record(left.filter((path) => !deleted.includes(path)), oldXml, isLate);
    // A disk that stays for snapshots until it is deleted was removed on purpose, too.
    const retained = retainedIn(newXml ?? "");
    const staying = left.filter((path) => !removed.includes(path) && !retained[path]?.isDeleted);
    await lastOwners?.keep(staying, oldXml, isLate, newXml);
  }

  /** Removes the record of a change that is finished, undone or called off. */
  async #forget({ id, secret }: Change): Promise<void> {
    await this.#o.journal.remove(id);
    if (secret) await this.#o.secrets.remove(id);
  }

  /**
   * Undoes a change after an error, and throws that error. If other tools have started the VM with the new
   * definition by now, the change is finished instead.
   */
  async #abandon(change: Change, error: unknown, isDefined: boolean): Promise<ChangeOutcome> {
    let isUndone = false;
    try {
      isUndone = await this.#undo(change, NOBODY, isDefined);
      if (!isUndone) await this.#register(change.vm);
    } catch (undoError) {
      logFailure(this.#o.log, "warn", "cannot undo a failed change yet", undoError, {
        vm: change.vm,
        op: change.op,
      });
      throw this.#unsettled.stopped(change, error);
    }
    if (isUndone) throw error;
    logFailure(this.#o.log, "warn", "a failed change holds, as a guest has used it", error, {
      vm: change.vm,
    });
    const outcome = await this.#decide(change);
    const why = change.copies ? "the VM had its new disks" : "other tools started the VM with the change";
    return withWarning(outcome, msg`${safe(why)} before it failed: ${errorDetail(error)}`);
  }

  async #claimName(plan: ChangePlan, change: string): Promise<void> {
    const name = nameIn(plan.newXml);
    if (name === undefined || name === nameIn(plan.oldXml)) return;
    const refusal = await this.#o.nameClaims.take(name, plan.vm, change);
    if (!plan.duplicateName) requireNone(nameTaken(refusal), msg`${safe(plan.op)} ${named(plan)}`);
  }

  /** The name comes before the disks, so that two rivals for both cannot get one each. */
  async #take(change: Change, plan: ChangePlan): Promise<void> {
    // Side by side, to spare a create the round trips. All must have ended before an undo begins.
    const claims = allInOrder([
      change.op === "create" && this.#o.holders.take(change.vm, change.op),
      this.#claimName(plan, change.id),
    ]);
    // Of two creates with one name, the winner must also get the disks that are named after it.
    const disks = this.#o.owners.take(change.vm, gained(change), change.id, { after: claims }).catch(
      (error) => {
        throw VirtxError.wrap(error, msg`Cannot ${safe(change.op)} ${named(change)}`);
      },
    );
    await allInOrder([claims, claims.then(() => this.#requireUnreserved(plan)), disks]);
  }

  /** Follows the claims: a VM that leaves for a remote is reserved before it gives up its own. */
  async #requireUnreserved(plan: ChangePlan): Promise<void> {
    const { vm, oldXml, newXml = "", arrivesFrom } = plan;
    const obstacles = await this.#o.remoteVms.obstacles(vm, () => ({
      def: showDomain(vm, newXml).def,
      old: oldXml === undefined ? undefined : showDomain(vm, oldXml).def,
    }), { arrivesFrom });
    requireNone(obstacles, msg`${safe(plan.op)} ${named(plan)}`);
  }

  /**
   * Drops a change because another host holds the VM by now. Its definition and its disks are not this host's
   * to change; only the second names of new disks are removed, which marked them as new. The half-made copy
   * of an interrupted move is removed, unless a definition has it.
   */
  async #giveUp(change: Change, holder: string): Promise<void> {
    const { storage, log } = this.#o;
    const { vm, op, created, removed } = change;
    const isUseless = change.phase === "prepared" && change.copies === "mirror" &&
      !await this.#isUsed(change);
    for (const disk of created) await (isUseless ? storage.disks.undo(disk) : storage.disks.commit(disk));
    if (isUseless) await this.#o.owners.release(vm, gained(change), change.id);
    const copies = change.replacedBy ? await storage.states.savedBy(vm, change.id) : [];
    const kept = [...isUseless ? [] : created.map(({ path }) => path), ...removed, ...copies].join(", ");
    log.warn("gave up a change of a VM that another host has by now", { vm, op, host: holder, kept });
    await this.#forget(change);
  }

  /** Whether another VM, or the VM itself on any host, has one of the new disks of a change. */
  async #isUsed({ vm, created }: Change): Promise<boolean> {
    const { owners, registry } = this.#o;
    const paths = created.map(({ path }) => path);
    const own = await registry.everywhere(vm);
    return own.length === 0 || own.some(({ xml }) => paths.some((path) => mayHold(xml, path, "any"))) ||
      (await owners.users(paths, vm, "any")).size > 0;
  }

  /**
   * For a change that recovery found: the disks that other VMs have got in the meantime, each with a
   * description of its VM. They must not be deleted.
   */
  async #othersOf({ vm, phase, newXml, created, removed }: Change): Promise<ReadonlyMap<string, string>> {
    const users = await this.#o.owners.users([...created.map(({ path }) => path), ...removed], vm, "any");
    if (phase === "prepared" || newXml === undefined) return users;
    const again = disksOf(await this.#libvirt.definition(vm) ?? "") ?? [];
    return new Map([...users, ...again.map((path) => [path, "the VM itself, which got it again"] as const)]);
  }

  /** The paths that no other VM uses by now. */
  #unlessTaken(
    change: Change,
    paths: readonly string[],
    others: ReadonlyMap<string, string>,
  ): readonly string[] {
    return paths.filter((path) => {
      const user = others.get(path);
      if (user === undefined) return true;
      this.#o.log.warn("keeping a disk that another VM has by now", { vm: change.vm, path, user });
      return false;
    });
  }

  async #register(vm: string): Promise<void> {
    await this.#o.registry.write(vm, await this.#o.hypervisor.definition(vm));
  }

  async #faultPoint(change: Change, step: string): Promise<void> {
    await this.#o.fault?.(`${change.op}.${step}`);
  }
}

function isMarked(entry: [string, FileMark | undefined]): entry is [string, FileMark] {
  return entry[1] !== undefined;
}

const NOBODY: ReadonlyMap<string, string> = new Map();

/** Whether a deletion did not take place because libvirt keeps the domain, rather than stopping half-way. */
function calledOff(change: Change, error: unknown): boolean {
  return change.newXml === undefined && error instanceof VirtxError &&
    (error.kind === "conflict" || error.kind === "refused");
}
