// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The steps of one VM. Two rules keep it from running twice: ours starts only right after the original was
 * read as off, and the original gets its NICs and power back only after ours is gone. If ours is restored
 * later, start_check.ts keeps it off.
 */
import { type ApiRequest, requestFor } from "../../../../client/routes.ts";
import type { Vm } from "../../../../model/api.gen.ts";
import { OFF } from "../../../../model/cluster/desired_state.ts";
import { errorMessage, ignoring, isAway, orFailure, VirtxError } from "../../../../model/error.ts";
import { IMPORT_FIELD } from "../../../../model/storage/ova.ts";
import type { Clock } from "../../../../std/clock.ts";
import { delay } from "../../../../std/delay.ts";
import type { FaultHook } from "../../../../std/fault.ts";
import { toMiB } from "../../../../storage/image.ts";
import { SHUTDOWN_TIMEOUT_S } from "../../model/plan.ts";
import { isVolume } from "../../../../model/storage/volume.ts";
import { allDisks } from "../../../../model/vm.ts";
import type { Entry, Plan } from "../../schema/plans.ts";
import { startsHere } from "./check.ts";
import { type Destination, planCreation } from "./creation.ts";
import { applyLateSettings, lateSettingsWarning } from "./late_settings.ts";
import { inPlanTerms } from "./plan_terms.ts";
import type { Records, StoredRecord } from "./records.ts";
import type { Requests } from "./requests.ts";
import type { Controls, Original, OriginalFiles } from "./source.ts";

const POLL_MS = 500;
/** After a shutdown, NFS may show a VM's lock files for as long as it caches their directory. */
const LOCKS_MS = 70_000;

/** Tells what an import waits for, with its progress in MiB. */
export type Report = (what: string, progress?: { readonly done: number; readonly total: number }) => void;

export interface CutoverOptions {
  readonly plan: Plan;
  readonly entry: Entry;
  readonly original: Original;
  readonly destination: Destination;
  /** The way back must not depend on the user's token. */
  readonly asRoot: Requests;
  /** Undefined only if it certainly does not exist. */
  readonly findVm: (uuid: string) => Promise<Vm | undefined>;
  readonly records: Records;
  readonly report: Report;
  /** Gives the original back. */
  readonly cancelled: AbortSignal;
  /** Leaves the rest to the next virtxd. */
  readonly stopping: AbortSignal;
  readonly clock: Clock;
  readonly fault: FaultHook;
}

export class Cutover {
  #record: StoredRecord;
  #staysOff = false;

  /** @param isResumed whether the record's step may have been taken already */
  constructor(private readonly o: CutoverOptions, record: StoredRecord, private readonly isResumed: boolean) {
    this.#record = record;
  }

  /** @throws VirtxError why it has failed, and what has become of the original */
  async finish(): Promise<void> {
    if (this.#record.step === "reverting") return await this.#revert(this.#record.detail);
    try {
      await this.#advance();
    } catch (cause) {
      this.o.stopping.throwIfAborted();
      if (this.#isImported()) throw cause;
      const why = inPlanTerms(errorMessage(cause));
      const failure = await orFailure(this.#revert(why));
      if (this.#isImported()) {
        if (failure) throw failure;
        return;
      }
      const outcome = failure
        ? `The original is not back yet, and this host keeps trying: ${failure.message}`
        : this.#staysOff
        ? "The original cannot be powered on again; run the plan once more, with start: true"
        : "The original is as it was";
      throw new VirtxError(
        this.o.cancelled.aborted ? "cancelled" : cause instanceof VirtxError ? "conflict" : "internal",
        `${why}. ${outcome}`,
        { cause },
      );
    }
  }

  #isImported(): boolean {
    return this.#record.step === "imported";
  }

  async #advance(): Promise<void> {
    const { original, plan, entry, fault } = this.o;
    if (this.#record.step === "stopping") {
      if (original.controls) await this.#shutDown(original.controls);
      await this.#write({ step: "copying" });
    }
    const existing = await this.#ownVm();
    if (existing && hasRun(existing)) return await this.#complete();
    if (!existing && this.#record.step === "starting") {
      throw new VirtxError("conflict", "the new VM was deleted");
    }
    await this.#requireOff();
    await original.controls?.disconnect();
    await fault("import.disconnected");
    if (!existing) await this.#create();
    await this.#write({ step: "starting", operation: undefined });
    if (await original.stamp() !== this.#record.stamp) {
      throw new VirtxError("conflict", "the original's disks have changed during the import");
    }
    await this.#requireOff();
    if (startsHere(plan, entry, this.#record.wasRunning)) {
      await this.#carryOut(
        "the start",
        requestFor("POST /vms/{uuid}/runstate/boot", { uuid: this.#record.vm }),
      );
      await fault("import.started");
    }
    await this.#complete();
  }

  /** A guest cannot be told to stop shutting down, so this ignores a cancellation. */
  async #shutDown(controls: Controls): Promise<void> {
    const { entry, clock, stopping, report, fault } = this.o;
    const { shutdown_timeout: timeoutS = SHUTDOWN_TIMEOUT_S } = entry;
    const deadline = this.#record.changed + 1_000 * timeoutS;
    if (!this.#record.wasRunning || await controls.isOff()) return;
    if (this.isResumed && clock() > deadline) {
      throw new VirtxError("conflict", "virtxd was down for too long");
    }
    report("the shutdown");
    const failure = await orFailure(controls.shutDown());
    await fault("import.requested");
    // Without an answer, or after an earlier request, it may be shutting down all the same.
    const refusal = failure && !isAway(failure) && !this.isResumed ? failure : undefined;
    while (!refusal && clock() < deadline) {
      if (await orFailure(controls.isOff()) === true) return;
      await delay(POLL_MS, stopping);
    }
    this.o.cancelled.throwIfAborted();
    if (entry.power_off) return await controls.setPower(false);
    if (refusal) throw VirtxError.wrap(refusal, "cannot shut the original down");
    throw new VirtxError(
      "conflict",
      `the original has not shut down within ${timeoutS} s, though it still may; raise shutdown_timeout`,
    );
  }

  async #requireOff(): Promise<void> {
    const { original, entry, cancelled } = this.o;
    cancelled.throwIfAborted();
    const isOff = await (original.controls ?? original).isOff?.() ??
      (entry.ignore_locks || !(await original.inspect()).candidate.running);
    if (!isOff) throw new VirtxError("conflict", "somebody has started the original");
  }

  async #create(): Promise<void> {
    const { original, destination, plan, entry, report, cancelled, stopping, fault } = this.o;
    const { nics, wasRunning, mark } = this.#record;
    const signal = AbortSignal.any([cancelled, stopping]);
    const stamp = await original.stamp();
    const files = await original.fetch({
      signal,
      progress: (done, total) => report("the download", { done: toMiB(done), total: toMiB(total) }),
    });
    if (original.controls && !entry.ignore_locks) await this.#awaitUnlocked(files, signal);
    const starts = startsHere(plan, entry, wasRunning);
    const { body } = await planCreation(destination, { plan, entry, files, nics, starts });
    const uuid = body.uuid ?? crypto.randomUUID();
    const vmdef = { ...body.vmdef, custom: [...body.vmdef.custom, { name: IMPORT_FIELD, value: mark }] };
    await this.#write({ vm: uuid, stamp });
    const warning = await this.#carryOut(
      "the disks",
      requestFor("POST /ova/import", { body: { ...body, uuid, vmdef } }),
    );
    this.#record = { ...this.#record, detail: inPlanTerms(warning ?? "") };
    await fault("import.created");
  }

  async #awaitUnlocked({ path, datastores }: OriginalFiles, signal: AbortSignal): Promise<void> {
    for (let waitedMs = 0; waitedMs < LOCKS_MS; waitedMs += POLL_MS) {
      if (!(await this.o.destination.vms.readOva(path, { isAdmin: true, datastores })).locks) return;
      this.o.report("the lock files");
      await delay(POLL_MS, signal);
    }
  }

  async #carryOut(what: string, request: ApiRequest): Promise<string | undefined> {
    const { destination, cancelled, report } = this.o;
    return await destination.api.carryOut(request, cancelled, async ({ operation, progress }) => {
      report(what, progress);
      if (operation) await this.#write({ operation });
    });
  }

  async #complete(detail: string = this.#record.detail): Promise<void> {
    await this.#discardDownload();
    const { entry, destination, report, cancelled } = this.o;
    const pending = lateSettingsWarning(entry);
    // If virtxd is killed in between, the record says what is missing.
    await this.#write({
      step: "imported",
      detail: [pending, detail].filter(Boolean).join("; "),
      operation: undefined,
    });
    if (pending === undefined) return;
    report(entry.template ? "the template" : "the settings");
    await applyLateSettings(destination.api, this.#record.vm, entry, cancelled).catch((error) => {
      throw VirtxError.wrap(error, `it was imported, but ${pending}`);
    });
    await this.#write({ detail });
  }

  async #revert(why: string): Promise<void> {
    const { original: { controls }, asRoot, report, fault } = this.o;
    const { wasRunning, nics, step } = this.#record;
    report("the original");
    await this.#write({ step: "reverting", detail: why });
    const vm = await this.#ownVm();
    if (vm && hasRun(vm)) return await this.#complete(`${why}; the new VM has run, so it stays`);
    if (controls && await controls.isOff().catch(ignoring("not_found")) === undefined) {
      return await this.#write({
        step: vm ? "imported" : "reverted",
        detail: `${why}; the original is gone`,
      });
    }
    // The deletion fails if it runs. After a crash it may have run unrecorded, so the trash keeps its disks.
    const now = !this.isResumed || step === "copying";
    if (vm) {
      // The trash takes no volumes, so those stay in their pool.
      const deletestorage = now || !allDisks(vm.def).some(({ path }) => isVolume(path));
      await asRoot.call("DELETE /vms/{uuid}", { uuid: vm.uuid, body: { deletestorage, now } });
    }
    await controls?.restoreNics(nics);
    await fault("import.reconnected");
    if (wasRunning && controls) await this.#powerOn(controls);
    const detail = this.#staysOff ? `${why}; the original cannot be powered on again` : why;
    await this.#write({ step: "reverted", vm: "", detail, operation: undefined });
  }

  /** Retrying what the hypervisor will always refuse would also keep the plan from being run again. */
  async #powerOn(controls: Controls): Promise<void> {
    const failure = await orFailure(controls.setPower(true));
    if (failure) {
      this.#staysOff = await controls.refusesStarts();
      if (!this.#staysOff) throw failure;
    } else {
      await controls.restoreNics(this.#record.nics);
      await this.#discardDownload();
    }
  }

  /** If this fails, the download expires. */
  async #discardDownload(): Promise<void> {
    await orFailure(this.o.original.discardDownload?.() ?? Promise.resolve());
  }

  async #ownVm(): Promise<Vm | undefined> {
    const { operation, vm: uuid, mark } = this.#record;
    if (operation) await orFailure(this.o.asRoot.follow(operation, async () => {}));
    const vm = uuid ? await this.o.findVm(uuid) : undefined;
    if (!vm || vm.def.custom.some(({ name, value }) => name === IMPORT_FIELD && value === mark)) return vm;
    // It may be the same guest, imported by hand.
    throw new VirtxError(
      "conflict",
      `VM "${vm.def.name}" has its UUID, but is not from this import; delete it`,
    );
  }

  /** @throws VirtxError conflict: another host has taken the import over */
  async #write(change: Partial<StoredRecord>): Promise<void> {
    const next = { ...this.#record, ...change, changed: this.o.clock() };
    await this.o.records.update(next.uuid, (now) => {
      if (now?.value?.host === next.host && now.value.mark === next.mark) {
        return Promise.resolve({ value: next });
      }
      throw new VirtxError("conflict", "another host has taken this import over");
    });
    this.#record = next;
    if (change.step) await this.o.fault(`import.${change.step}`);
  }
}

function hasRun({ runinfo, lastend }: Vm): boolean {
  return lastend !== undefined || !OFF.includes(runinfo.runstate);
}
