// SPDX-License-Identifier: GPL-2.0-or-later
import type { RuntimeFacts } from "../../../../domain_xml/copies/guest_hardware.ts";
import { alsoAbortedBy } from "../../../../std/notices.ts";
import { toMiB } from "../../../../storage/drivers/driver.ts";
import { OFF } from "../../../../model/cluster/desired_state.ts";
import { DRY_RUN, type Mode } from "../../../../model/dry_run.ts";
import { errorDetail, VirtxError } from "../../../../model/error.ts";
import { subjectOf } from "../../../../vm/associations/associations.ts";
import type { Effect } from "../../../../model/effect.ts";
import { reportEffects } from "../../../../vm/operations/effect_reports.ts";
import type { Workflow } from "../../../../vm/interfaces/workflow.ts";
import type { WorkflowControl } from "../../../../vm/operations/operation_handle.ts";
import type * as z from "../../../../wire/zod.ts";
import { differenceText } from "../../client/replicas.ts";
import { afterYielding } from "../../model/roles.ts";
import { withChange } from "../../model/settings.ts";
import { msg } from "../../../../model/message.ts";
import type { SwitchoverOptions } from "../../schema/api.ts";
import type { Replication } from "../../schema/objects.ts";
import { Outcome, type Takeover } from "../../schema/protocol.ts";
import type { Remotes } from "../remotes/remotes.ts";
import { replaceRecord, type Site } from "../common/site.ts";
import { sentDefinition } from "../common/source_facts.ts";
import { demote } from "./demotion.ts";
import { announcedDisks, sourceDisks, stampOf } from "./disks.ts";
import { enrol, recordFor } from "./enrolment.ts";
import type { Senders } from "./senders.ts";
import { checkSuspension, openSavedMemory } from "./suspension.ts";
import { Transfer } from "./transfer.ts";
import { reportOf } from "./report.ts";
import { boundedLosses } from "../../schema/losses.ts";
import { requireNoManagedSave } from "./capture.ts";

type Options = z.DataOf<typeof SwitchoverOptions>;

interface Checked extends z.DataOf<typeof Outcome> {
  readonly effects: readonly Effect[];
  /** Set if the guest is suspended. */
  readonly guest: RuntimeFacts | undefined;
}

const VERB = "switch over";
/** How long the remote may take to load a guest's memory. */
const LOAD_MS = 3_600_000;

/** Gives VMs of this host to their remotes. Fault points: `switchover.` and `yielded`, `taken`. */
export class Handovers {
  readonly #site: Site;
  readonly #remotes: Remotes;
  readonly #senders: Senders;
  /** The switchovers that have stopped their guests, by VM. The periodic work may settle one first. */
  readonly #controls = new Map<string, WorkflowControl>();

  constructor(site: Site, remotes: Remotes, senders: Senders) {
    this.#site = site;
    this.#remotes = remotes;
    this.#senders = senders;
  }

  /** The dry run of {@link switchOver}. Returns warnings. */
  async check(vm: string, options: Options): Promise<readonly string[]> {
    this.#site.vms.find(vm, VERB);
    this.#site.work.requireFree(vm, "disk-change", this.#site.vms.what(vm, VERB));
    const { record, isNew } = await this.#explained(vm, () => this.#plannedRecord(vm, options));
    const { losses = [], warnings } = await this.#checkAll(record, options);
    return [...boundedLosses(losses), ...warnings, ...this.#delays(record, isNew)];
  }

  /**
   * Stops the guest, sends the rest, has the remote start it, and keeps the disks as its replica.
   *
   * A VM without a replica gets an ordinary one first. So wherever this ends before the guest is stopped, it
   * leaves a replicated VM, and the next attempt goes on with the data that has arrived.
   */
  async switchOver(vm: string, options: Options, control: WorkflowControl): Promise<void> {
    const { vms, replications } = this.#site;
    const senders = this.#senders;
    const { remote, pools, networks } = options;
    vms.find(vm, VERB);
    this.#requireFree(vm);
    const { record, isNew } = await this.#explained(vm, () => this.#plannedRecord(vm, options));
    for (const warning of this.#delays(record, isNew)) control.warn(warning);
    if ((remote ?? pools ?? networks) === undefined) {
      return await this.#switchReplicated(vm, options, control);
    }
    await this.#checkAll(record, options);
    await enrol(this.#site, this.#remotes, senders, vm, { remote, pools, networks });
    try {
      if (!record.isArmed) {
        // The first copy may take days, so backups are not held back yet.
        const copy = (): Promise<unknown> => senders.sync(vm, { control, keep: 0 });
        senders.interrupt(vm);
        await this.#explained(vm, () => senders.exclusively(vm, copy, control.signal));
        this.#requireFree(vm);
      }
      await this.#switchReplicated(vm, options, control);
    } catch (error) {
      if (!isNew || !(error instanceof VirtxError) || error.code === "vm_busy") throw error;
      if (replications.cached.get(vm)?.role !== "source") throw error;
      throw new VirtxError(
        error.code,
        msg`${errorDetail(error)}; it stays replicated for another attempt, until [virtx replica delete]`,
        { cause: error },
      );
    }
  }

  /** A cycle can run beside a long backup or clone, but the last step deletes the VM. @throws VmBusy */
  #requireFree(vm: string): void {
    const { vms, work } = this.#site;
    for (const kind of ["capture", "disk-change"] as const) work.requireFree(vm, kind, vms.what(vm, VERB));
  }

  /** Warnings of what makes a switchover take longer than one cycle. */
  #delays(record: Replication, isNew: boolean): readonly string[] {
    return isNew || this.#isVerified(record) ? [] : ["its replica is verified first, which reads all data"];
  }

  /** The VM's record with the remote and the maps of the request. */
  async #plannedRecord(
    vm: string,
    { remote: name, pools, networks }: Options,
  ): Promise<{ readonly record: Replication; readonly isNew: boolean }> {
    if (name === undefined && await this.#site.replications.of(vm) === undefined) {
      throw new VirtxError(
        "conflict",
        msg`it is not replicated; name a remote with --to; see [virtx remote list]`,
      );
    }
    const remote = name === undefined ? undefined : await this.#remotes.named(name);
    const { record, isNew } = await recordFor(this.#site, this.#remotes, this.#senders, vm, remote?.id);
    return { record: { ...record, settings: withChange(record.settings, { pools, networks }) }, isNew };
  }

  /** Asks the remote, and checks the steps here. */
  async #checkAll(record: Replication, options: Options): Promise<Checked> {
    const { vm } = record;
    const checked = await this.#explained(vm, () => this.#checkRemote(record, options));
    await this.#site.useCases.workflows.plan(
      vm,
      this.#workflow(options, checked.guest, () => Promise.resolve()),
    );
    return checked;
  }

  async #switchReplicated(vm: string, options: Options, control: WorkflowControl): Promise<void> {
    const { useCases, vms, queue, owed } = this.#site;
    const senders = this.#senders;
    // A scheduled backup must not begin between its cycles.
    using _place = queue.reserve(vm, { kind: "capture", origin: "user" }, { keep: true });
    const { effects, guest } = await this.#explained(vm, async () => {
      await this.#checkModes(await senders.source(vm), options);
      senders.interrupt(vm);
      // Most changes are sent, and the earlier points merged, while the guest still runs.
      await senders.exclusively(vm, async () => {
        // Disks with an overlay would have to be copied to become the replica.
        await (await this.#site.temporarySnapshots()).recover(vm);
        // An obstacle should not cost the earlier points.
        const record = await senders.source(vm);
        if (senders.stateOf(record).last) await this.#checkRemote(record, options);
        await senders.sync(vm, { control, keep: 0 });
        if (this.#isVerified(await senders.source(vm))) return;
        const { found } = await senders.verify(vm, "resume", { control, keep: 0 });
        if (found.parts.length > 0) control.warn(`its replica ${differenceText(found)}`);
      }, control.signal);
      return await this.#checkRemote(await senders.source(vm), options);
    });
    const terms = {
      starts: !OFF.includes(vms.find(vm, VERB).runstate) || owed.of(vm, "start") !== undefined,
      keepsFirewall: !options.allow_weaker_firewall,
      guest,
      isFinal: options.no_replica || undefined,
    };
    using held = new DisposableStack();
    const handOver = async (): Promise<void> => {
      this.#controls.set(vm, control);
      held.defer(() => this.#controls.delete(vm));
      senders.interrupt(vm);
      await this.#explained(vm, () => senders.exclusively(vm, () => this.#handOver(vm, terms, control)));
      reportEffects(effects);
    };
    await useCases.workflows.run(vm, this.#workflow(options, guest, handOver), control);
    await senders.exclusively(vm, () => this.settle(vm)).catch((error) => {
      if (!(error instanceof VirtxError)) throw error;
      const undone = options.no_replica
        ? msg`the VM is not deleted here`
        : msg`the direction is not reversed`;
      control.warn(msg`${undone} yet: ${errorDetail(error)}`);
    });
  }

  /** Promises a remote that wants to promote its replica that the VM will not start here. */
  async release(vm: string, mode: Mode = {}): Promise<void> {
    const { replications, hypervisor, monitor, work, vms, hostUuid, inventory, holders } = this.#site;
    await work.exclusively(vm, "release", async () => {
      const isHere = monitor.domain(vm) !== undefined;
      if (!isHere && (inventory.vm(vm)?.host ?? hostUuid) !== hostUuid) {
        throw new VirtxError("vm_busy", "the VM has just moved to another host");
      }
      if (isHere && await hypervisor.isActive(vm)) {
        const way = msg`use [remote virtx vm switchover] there, or stop it first`;
        throw new VirtxError("conflict", msg`VM "${vms.nameOf(vm)}" is still running; ${way}`);
      }
      const id = crypto.randomUUID();
      await replications.change(vm, (now) => {
        if (now?.role === "promoting") throw new VirtxError("conflict", "it is promoting its own replica");
        if (now?.role !== "source" && now?.role !== "yielded") return now;
        return { ...now, role: "yielded", promise: { ...now.promise, id, host: hostUuid } };
      }, mode);
      // This host may only have an old definition. One that takes the VM over from now on sees the promise.
      if (isHere) await holders.requireIdle(vm, "release", DRY_RUN);
    }, mode);
  }

  /**
   * Finds out what has become of a VM that this cluster has yielded, and acts on that. May be repeated.
   * Needs Senders.exclusively.
   */
  async settle(vm: string): Promise<void> {
    const site = this.#site;
    const record = await site.replications.of(vm);
    if (record?.role !== "yielded") return;
    const standing = await this.#remotes.consult(record, true);
    const outcome = afterYielding(record.generation, record.promise?.point, standing);
    if (outcome === "wait") throw new VirtxError("unavailable", "the remote is still promoting its replica");
    if (outcome !== "resume") await site.owed.cancel(vm, "start");
    if (outcome === "retire" && await this.#isAsHandedOver(record)) {
      const warning = await demote(
        site,
        record,
        standing.generation,
        await this.#remotes.withId(record.remote),
      );
      if (warning) this.#controls.get(vm)?.warn(warning);
      return;
    }
    // A promise that 0.6.0 has stored is the only record of its suspended guest.
    const isUnrecorded = outcome === "resume" && record.promise?.isSuspended && !site.owed.of(vm, "start");
    if (isUnrecorded && (await site.hypervisor.kept(vm)).managedSave) {
      await site.owed.owe(vm, { action: "start", job: "a switchover", isSuspended: true });
    }
    await replaceRecord(site, record, {
      role: outcome === "resume" ? "source" : "superseded",
      promise: undefined,
    });
  }

  /** A replica that 0.4.0 has written may be wrong, and a switchover would make that the VM. */
  #isVerified(record: Replication): boolean {
    return this.#senders.stateOf(record).verification.verified > 0;
  }

  async #isAsHandedOver({ vm, promise }: Replication): Promise<boolean> {
    const site = this.#site;
    if (site.monitor.domain(vm) === undefined) return true;
    return !await site.hypervisor.isActive(vm) &&
      await stampOf(site, await sourceDisks(site, vm)) === promise?.stamp;
  }

  async #handOver(
    vm: string,
    terms: Omit<z.DataOf<typeof Takeover>, "point">,
    control: WorkflowControl,
  ): Promise<void> {
    const site = this.#site;
    const isSuspended = terms.guest && true;
    using memory = isSuspended && await openSavedMemory(site, vm);
    const { point, session, stamp } = await this.#senders.sync(vm, { control, keep: 0, isSuspended });
    const record = await this.#senders.source(vm);
    const link = await this.#remotes.link(record.remote);
    if (memory) {
      await new Transfer({
        link,
        session,
        bandwidth: record.settings.bandwidth,
        signal: alsoAbortedBy(control.signal, site.work.closing),
        onProgress: (done, total) =>
          control.follow(() => ({ done: toMiB(done), total: toMiB(total), rate: 0, timeleft: 0 })),
        onWritten: () => {},
      }).sendMemory(memory);
    }
    const promise = { id: crypto.randomUUID(), host: site.hostUuid, point, stamp, isFinal: terms.isFinal };
    await site.work.onStorage(vm, VERB, async () => {
      const isAsSent = !memory || (await site.hypervisor.kept(vm)).managedSave;
      const isYielded = isAsSent && await this.#isAsHandedOver({ ...record, promise }) &&
        await replaceRecord(site, record, { role: "yielded", promise });
      if (!isYielded) throw new VirtxError("conflict", "it was started or changed meanwhile");
    });
    await site.fault?.("switchover.yielded");
    try {
      const { warnings, failure } = await link.call(
        `/sessions/${session}/takeover`,
        { point, ...terms },
        Outcome,
        memory && { timeoutMs: LOAD_MS },
      );
      for (const warning of warnings) control.warn(warning);
      if (failure) control.leftUndone(new VirtxError("conflict", `the remote has the VM, but: ${failure}`));
    } catch (error) {
      // Only the remote knows whether it has the VM. Until it tells, the VM cannot start here.
      const isAnswered = await this.settle(vm).then(() => true, () => false);
      const role = (await site.replications.of(vm))?.role;
      if (role === "replica") {
        return control.warn(msg`see the remote for whether it runs: ${errorDetail(error)}`);
      }
      if (isAnswered || !(error instanceof VirtxError)) throw error;
      throw new VirtxError(
        error.code,
        msg`${errorDetail(error)}; it stays off here until the remote tells whether it has it`,
      );
    }
    await site.fault?.("switchover.taken");
  }

  /** Returns the guest that is to be suspended. A VM that is off moves as it is. */
  async #checkModes({ vm }: Replication, options: Options): Promise<RuntimeFacts | undefined> {
    const { suspend, force, force_after } = options;
    if (suspend && (force || force_after)) {
      throw new VirtxError("invalid", "a guest that is suspended is not stopped by force");
    }
    const hasGuest = !OFF.includes(this.#site.vms.find(vm, VERB).runstate);
    if (!hasGuest) await requireNoManagedSave(this.#site, vm);
    return suspend && hasGuest ? await checkSuspension(this.#site, vm) : undefined;
  }

  async #checkRemote(record: Replication, options: Options): Promise<Checked> {
    const site = this.#site;
    const guest = await this.#checkModes(record, options);
    const { vm, remote, generation, settings, isArmed } = record;
    const hasPoint = isArmed && this.#senders.stateOf(record).last !== undefined;
    const disks = hasPoint ? undefined : await announcedDisks(site, await sourceDisks(site, vm), settings);
    const link = await this.#remotes.link(remote);
    const xml = await sentDefinition(site, vm, await site.hypervisor.definition(vm));
    const keepsFirewall = !options.allow_weaker_firewall;
    const reported = await reportOf(site, vm, "fresh");
    const outcome = await link.call(
      `/vms/${vm}/check`,
      { generation, settings, xml, disks, keepsFirewall, reported, guest },
      Outcome,
    );
    const effects = await site.associations.effectsOfSwitchover(subjectOf(vm, xml), outcome.associations);
    return { ...outcome, effects, guest };
  }

  #workflow({ force, force_after }: Options, guest: Checked["guest"], run: () => Promise<void>): Workflow {
    if (guest) return { verb: VERB, suspends: true, change: { run } };
    return { verb: VERB, stop: { force: force ? 1 : 0, force_after }, change: { run } };
  }

  async #explained<T>(vm: string, task: () => Promise<T>): Promise<T> {
    const cannot = `Cannot ${this.#site.vms.what(vm, VERB).text}`;
    return await task().catch((error) => {
      throw VirtxError.wrap(error, cannot);
    });
  }
}
