// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureHost } from "../../../../daemon/feature.ts";
import type { Vm } from "../../../../model/api.gen.ts";
import { HostState } from "../../../../model/enums.ts";
import { errorMessage, ignoring, isHung, VirtxError } from "../../../../model/error.ts";
import { noFault } from "../../../../std/fault.ts";
import { isSameData } from "../../../../std/json.ts";
import { KeyedMutex } from "../../../../std/mutex.ts";
import { isFinished } from "../../model/plan.ts";
import { msg } from "../../../../model/message.ts";
import { checkVm } from "./check.ts";
import { Cutover, type CutoverOptions } from "./cutover.ts";
import { newMark, openRecords, type Records, type StoredRecord } from "./records.ts";
import type { Requests } from "./requests.ts";
import type { UnfinishedImports } from "./unfinished.ts";

export interface CutoverRequest
  extends Pick<CutoverOptions, "plan" | "entry" | "original" | "destination" | "report"> {
  readonly key: string;
  readonly cancelled?: AbortSignal;
}

interface CutoversOptions extends Pick<FeatureHost, "core" | "context"> {
  readonly unfinished: UnfinishedImports;
  readonly asRoot: Requests;
  readonly stopping: AbortSignal;
}

/** Gives each original to one cutover at a time: among hosts by its record, and on this one by a lock. */
export class Cutovers {
  readonly records: Records;
  readonly #turns = new KeyedMutex();
  readonly #running = new Map<string, AbortController>();

  constructor(private readonly o: CutoversOptions) {
    this.records = openRecords(o.core.tree);
  }

  async read(key: string): Promise<StoredRecord | undefined> {
    return (await this.records.read(key))?.value;
  }

  /** Imports a VM, or continues to. It checks again, since hours may have passed. */
  async run(request: CutoverRequest): Promise<void> {
    const { key, plan, entry, original, destination } = request;
    await this.#inTurn(request, async () => {
      const earlier = await this.read(key);
      if (earlier && !isFinished(earlier)) await this.#carryOut(request, earlier, earlier);
      const seen = await this.read(key);
      if (seen?.step === "imported") return;
      const { found, obstacles } = await checkVm(destination, plan, entry, original);
      if (obstacles.length > 0) throw new VirtxError("conflict", obstacles.join("; "));
      request.cancelled?.throwIfAborted();
      await this.#carryOut(request, seen, {
        uuid: key,
        source: plan.source,
        id: entry.id,
        name: entry.name,
        step: "stopping",
        vm: "",
        detail: "",
        changed: this.o.context.clock(),
        mark: newMark(key),
        revertedMarks: [...seen?.revertedMarks ?? [], ...seen?.stamp === undefined ? [] : [seen.mark]],
        wasRunning: found.candidate.running,
        nics: found.nics,
      });
    });
  }

  /** Finishes a cutover of this host, one way or the other. */
  async resume(
    key: string,
    name: string,
    open: (held: AsyncDisposableStack) => Promise<CutoverRequest>,
  ): Promise<void> {
    if (this.#turns.isLocked(key)) return;
    const unsure = this.o.core.unsure();
    if (unsure) return this.#report(key, name, unsure);
    await this.#inTurn({ key }, async () => {
      await using held = new AsyncDisposableStack();
      const record = await this.read(key);
      if (this.#isOpenHere(record)) await this.#carryOut(await open(held), record, record);
    }).catch((error) => {
      // Without the shared storage, the review cannot read the record.
      if (isHung(error)) this.#report(key, name, error);
      throw error;
    });
  }

  async undo(request: CutoverRequest): Promise<void> {
    this.#running.get(request.key)?.abort(new VirtxError("cancelled", "it was undone"));
    await this.#inTurn(request, async () => {
      const record = await this.read(request.key);
      if (!record || record.step === "reverted") return;
      await this.checkUndo(record);
      await this.#carryOut(request, record, { ...record, step: "reverting", detail: "it was undone" });
      await this.checkUndo(await this.read(request.key) ?? record);
    });
  }

  async checkUndo(record: StoredRecord): Promise<void> {
    this.requireFree(record);
    if (record.step !== "imported") return;
    await this.#requireDeleted(record.vm);
    const entries = await this.o.core.storage.trash.list(({ vm }) => vm === record.vm);
    const ids = entries.filter(({ info }) => info?.xml !== undefined).map(({ id }) => id);
    if (ids.length > 0) {
      const remedy = msg`run [virtx trash empty ${ids}] first, or both could run`;
      throw new VirtxError("conflict", msg`its VM can still be restored from the trash; ${remedy}`);
    }
    await this.#requireDeleted(record.vm); // it may have just been restored
  }

  /** The other host that is at work on it, if that is up. */
  activeOwner(record: StoredRecord): string | undefined {
    const { inventory, hostUuid } = this.o.core;
    const isActive = inventory.host(record.host)?.cstate === HostState.active;
    return isActive && !isFinished(record) && record.host !== hostUuid ? record.host : undefined;
  }

  /** A host that only seems down fails at its next record. But it could still be powering the original on. */
  requireFree(record: StoredRecord): void {
    const { inventory, hostUuid } = this.o.core;
    const owner = record.host === hostUuid ? undefined : inventory.host(record.host);
    if (this.activeOwner(record)) throw new VirtxError("conflict", `host ${owner?.def.name} is importing it`);
    if (owner && record.step === "reverting") {
      throw new VirtxError(
        "conflict",
        `host ${owner.def.name} was giving the original back; start or remove that host`,
      );
    }
  }

  /** Undefined only if it certainly does not exist. */
  async findVm(uuid: string): Promise<Vm | undefined> {
    const { asRoot, core } = this.o;
    const vm = await asRoot.call("GET /vms/{uuid}", { uuid }).catch(ignoring("not_found"));
    const doubt = vm ? vm.runinfo.reason === "host_away" && "its host is away" : core.unsure();
    if (doubt) throw new VirtxError("unavailable", `the state of VM ${uuid} is unknown: ${doubt}`);
    const away = !vm && await core.vms.primitives.remoteVms.of(uuid);
    if (away) throw new VirtxError("vm_at_remote", `VM "${away.name}" is at remote "${away.remote}"`);
    return vm;
  }

  async #requireDeleted(uuid: string): Promise<void> {
    const vm = await this.findVm(uuid);
    if (vm) throw new VirtxError("conflict", `delete VM "${vm.def.name}" first, or both could run`);
  }

  /** Reports a cutover that is stuck, and forgets one that has ended. */
  async #review(key: string, failure?: unknown): Promise<void> {
    const { unfinished, context: { health } } = this.o;
    const record = await this.read(key);
    if (this.#isOpenHere(record)) this.#report(key, record.name, failure);
    else {
      health.clear(`import ${key}`);
      await unfinished.set(key, undefined);
    }
  }

  #report(key: string, name: string, failure: unknown): void {
    const reason = `the import of VM "${name}" is unfinished: ${errorMessage(failure)}`;
    this.o.context.health.report(`import ${key}`, { code: "import_unfinished", reason });
  }

  #isOpenHere(record: StoredRecord | undefined): record is StoredRecord {
    return record?.host === this.o.core.hostUuid && !isFinished(record);
  }

  async #inTurn(
    { key, cancelled }: Pick<CutoverRequest, "key" | "cancelled">,
    work: () => Promise<void>,
  ): Promise<void> {
    await this.#turns.run(key, async () => {
      try {
        await work();
      } catch (error) {
        await this.#review(key, error);
        throw error;
      }
      await this.#review(key);
    }, { signal: cancelled });
  }

  async #carryOut(
    request: CutoverRequest,
    seen: StoredRecord | undefined,
    next: Omit<StoredRecord, "host">,
  ): Promise<void> {
    const { core, context: { clock, fault = noFault }, unfinished, asRoot, stopping } = this.o;
    const { key, plan, entry } = request;
    const { records } = this;
    const record = { ...next, host: core.hostUuid };
    if (seen) this.requireFree(seen);
    await unfinished.set(key, { ...plan, vms: [entry] });
    await records.update(key, (now) => {
      if (isSameData(now?.value, record)) return Promise.resolve(undefined);
      if (isSameData(now?.value, seen)) return Promise.resolve({ value: record });
      throw new VirtxError("conflict", "another host is importing it");
    });
    await fault("import.recorded");
    const undone = new AbortController();
    const cancelled = AbortSignal.any([undone.signal, request.cancelled ?? undone.signal]);
    const findVm = (uuid: string): Promise<Vm | undefined> => this.findVm(uuid);
    const options = { ...request, asRoot, findVm, records, cancelled, stopping, clock, fault };
    this.#running.set(key, undone);
    await new Cutover(options, record, seen?.mark === record.mark).finish().finally(() =>
      this.#running.delete(key)
    );
  }
}
