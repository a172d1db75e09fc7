// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../../../diagnostics/defect.ts";
import type { Counter } from "../../../../diagnostics/metrics.ts";
import { errorDetail } from "../../../../model/error.ts";
import { movedTo } from "../../../../model/cluster/ha_record.ts";
import { newIdOfHost } from "../../../../model/cluster/host_id.ts";
import { mayHold } from "../../../../model/lease.ts";
import type { Found, StoredHaRecord } from "../../../../registry/ha_records.ts";
import { inBackground } from "../../../../std/background.ts";
import type { Action, Change } from "../../model/decide/types.ts";
import type { ObservedState } from "../observe/observer.ts";
import { type HaParts, hostName, vmName } from "../observe/parts.ts";
import { type Message } from "../../../../model/message.ts";

/** The name of a restart among the operations, and who has asked for it. */
const OPERATION = { op: "VmRestart", by: "high availability" } as const;

/** The changes that mean trouble. */
const WARNED: readonly Change[] = ["claimed", "released", "crashed", "gave-up", "evicting", "withdrawn"];

/** An action with the record from which it follows. */
interface Task<Kind extends Action["kind"]> {
  readonly action: Extract<Action, { kind: Kind }>;
  readonly seen: Found<StoredHaRecord>;
  readonly before: StoredHaRecord;
  readonly sight: ObservedState;
}

/**
 * Carries out the actions of the decision core, one at a time for each VM. The record of the VM is the
 * journal: each action replaces it before it does anything else, and the next look shows how far it has got.
 */
export class Executor {
  readonly #o: HaParts;
  readonly #ended: () => void;
  readonly #underWay = new Set<string>();
  /** Why the last start on this host failed, by VM. */
  readonly #failures = new Map<string, Message>();
  readonly #restarts: Counter<"completed" | "failed">;

  /** @param ended is called after each action that has changed something */
  constructor(parts: HaParts, ended: () => void) {
    this.#o = parts;
    this.#ended = ended;
    this.#restarts = parts.metrics.counter(
      "virtxd_ha_restarts_total",
      "VM starts by high availability on this host, by result",
      "result",
      [
        "completed",
        "failed",
      ],
    );
  }

  /** The VMs with an action that has not ended. */
  get underWay(): ReadonlySet<string> {
    return this.#underWay;
  }

  /** Why this host could not start a VM at its last attempt. */
  failure(vm: string): Message | undefined {
    return this.#failures.get(vm);
  }

  /** Begins an action, unless one is under way for its VM. */
  begin(action: Action, sight: ObservedState): void {
    const seen = sight.found.get(action.vm), before = seen?.value;
    if (seen === undefined || before === undefined) return;
    const task = { seen, before, sight };
    this.run(action.vm, () => {
      if (action.kind === "record") return this.#record({ ...task, action });
      if (action.kind === "shutdown") return this.#shutDown({ ...task, action });
      return action.kind === "start" ? this.#start({ ...task, action }) : this.#stop({ ...task, action });
    });
  }

  /**
   * Begins other work on a VM under the same rule.
   * @param work returns whether it has changed something
   */
  run(vm: string, work: () => Promise<boolean>): void {
    if (this.#underWay.has(vm)) return;
    this.#underWay.add(vm);
    inBackground(
      work().catch((error) => {
        logFailure(this.#o.log, "warn", "high availability cannot act", error, { vm });
        return false;
      }).then((hasChanged) => {
        this.#underWay.delete(vm);
        if (hasChanged) this.#ended();
      }),
    );
  }

  async #record({ action, seen, before, sight }: Task<"record">): Promise<boolean> {
    const { self, records, restarts, clock, log } = this.#o;
    const { vm, change, why, proof } = action;
    const record = { ...before, ...action.record, policy: before.policy };
    if (change === "tidied" && before.formerHosts.includes(self) && !await restarts.discard(vm)) {
      // The new host may still need this one's definition. If none is about to take it, this one keeps the
      // VM.
      if (mayBeTakingOver(before, sight)) return false;
    }
    const isRestart = change === "crashed" || (change === "claimed" && proof !== undefined) ||
      (change === "released" && this.#o.monitor.isShuttingDown);
    const restarted = isRestart ? { at: clock(), why } : before.restarted;
    if (!await records.replace(vm, seen, { ...record, restarted })) return true;
    if (change === "started" || change === "adopted") this.#failures.delete(vm);
    const fields = { vm, name: vmName(this.#o, vm), why, proof, from: hostName(this.#o, before.host) };
    log[WARNED.includes(change) ? "warn" : "info"](`high availability: ${change}`, fields);
    return true;
  }

  async #start({ action: { vm, record }, seen, before, sight }: Task<"start">): Promise<boolean> {
    const { self, records, restarts, operations, log } = this.#o;
    if (await restarts.isGone(vm)) {
      log.info("high availability: the VM is gone", { vm });
      return await records.replace(vm, seen, { ...before, isDisabled: true });
    }
    // The prototype moves VMs without a look at this record, and so does `vm register`.
    const holder = await restarts.holder(vm);
    const lease = sight.observation.hosts.find(({ uuid }) => uuid === holder)?.lease;
    if (
      holder !== undefined && holder !== self && lease !== undefined && !before.formerHosts.includes(holder)
    ) {
      log.info("high availability: another host has the VM", { vm, host: hostName(this.#o, holder) });
      const there = { host: holder, hostGeneration: lease.generation };
      return await records.replace(vm, seen, movedTo(before, there, "running"));
    }
    if (!await records.replace(vm, seen, { ...before, ...record, policy: before.policy })) return true;
    const { done } = operations.run({ ...OPERATION, id: newIdOfHost(self), vm }, async (control) => {
      await restarts.restart(vm, record.formerHosts, control);
      return { why: before.restarted?.why };
    });
    try {
      await done;
      this.#restarts.add("completed");
      // At once: otherwise a guest that shuts down before the next look would count as a failed start.
      await records.change(vm, (now) => {
        const isSame = now.host === self && now.phase === "starting";
        // The host that had it may have come back meanwhile, and kept its definition as the only one.
        const formerHosts = [...new Set([...now.formerHosts, holder ?? self])].filter((host) =>
          host !== self
        );
        return isSame ? { ...now, phase: "running", avoid: [], rounds: 0, formerHosts } : undefined;
      });
      this.#failures.delete(vm);
      log.warn("high availability: restarted", { vm, name: vmName(this.#o, vm), why: before.restarted?.why });
    } catch (error) {
      this.#restarts.add("failed");
      this.#failures.set(vm, errorDetail(error));
      logFailure(log, "warn", "high availability cannot start a VM", error, { vm, attempt: record.attempts });
    }
    return true;
  }

  async #shutDown({ action: { vm, generation, isForced, why } }: Task<"shutdown">): Promise<boolean> {
    const { self, records, restarts, operations } = this.#o;
    if ((await records.read(vm))?.generation !== generation) return true;
    await operations.run({ ...OPERATION, op: "VmShutdown", id: newIdOfHost(self), vm }, async () => {
      await restarts.shutDown(vm, isForced);
      return { why };
    }).done;
    return true;
  }

  async #stop({ action: { vm, generation }, seen, before, sight }: Task<"stop">): Promise<boolean> {
    const { self, records, restarts } = this.#o;
    if ((await records.read(vm))?.generation !== generation) return true;
    const isHeld = sight.observation.vms.find(({ uuid }) => uuid === vm)?.holder !== undefined;
    const isComing = before.phase === "claimed" || before.phase === "starting";
    // A paused guest has migrated back before this host had struck itself off. It is the only one.
    if (!isHeld && !isComing && await restarts.holder(vm) === self) {
      const formerHosts = before.formerHosts.filter((host) => host !== self);
      await records.replace(vm, seen, { ...before, formerHosts });
    } else await restarts.endStale(vm);
    return true;
  }
}

/**
 * Whether the host of a record may still register and start the VM. Its lease need not be known to be live: a
 * host that has just joined the lockspace has not seen any renewal yet. If that one stopped being a former
 * host now, its definition would stay, and prevent the VM's next failover to any other host.
 */
function mayBeTakingOver(record: StoredHaRecord, { observation }: ObservedState): boolean {
  const { desired, phase, host, hostGeneration } = record;
  if (desired !== "running" || (phase !== "claimed" && phase !== "starting")) return false;
  const { lease, testimony } = observation.hosts.find(({ uuid }) => uuid === host) ?? {};
  if (lease === undefined || (testimony && testimony.hostGeneration >= hostGeneration)) return false;
  return lease.generation < hostGeneration || (lease.generation === hostGeneration && mayHold(lease));
}
