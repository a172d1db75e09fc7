// SPDX-License-Identifier: GPL-2.0-or-later
import { movedTo } from "../../../../model/cluster/ha_record.ts";
import type { Found, StoredHaRecord } from "../../../../registry/ha_records.ts";
import type { State, VmView } from "../../model/decide/types.ts";
import type { ObservedState } from "../observe/observer.ts";
import { type HaParts, hostName } from "../observe/parts.ts";
import type { Executor } from "./executor.ts";

/** How often libvirt is asked whether a guest is in post-copy. */
const LOOK_MS = 5_000;

/**
 * Ends migrations whose other host has died after the guest had stopped on the source. Such a migration would
 * wait for that host for ever, and the decision core leaves a VM alone while it migrates. Afterwards the VM
 * is one without a guest, and the core restarts it.
 */
export class BrokenMigrations {
  readonly #o: HaParts;
  readonly #executor: Executor;
  #lookedAt = -Infinity;

  constructor(parts: HaParts, executor: Executor) {
    this.#o = parts;
    this.#executor = executor;
  }

  /** Begins what is due. @param now on the clock of the state */
  follow({ found, observation }: ObservedState, state: State, now: number): void {
    const { member, frozenUntil = -Infinity, vms, hosts } = observation;
    if (member === undefined || frozenUntil > now) return;
    const isDue = now - this.#lookedAt >= LOOK_MS;
    if (isDue) this.#lookedAt = now;
    for (const view of vms) {
      const { uuid: vm } = view, seen = found.get(vm), record = seen?.value;
      if (seen === undefined || record?.desired !== "running" || record.phase === "unguarded") continue;
      const target = this.#o.restarts.stalledTarget(vm);
      if (target === undefined) {
        if (isDue) this.#endIfHalved(view, state);
        continue;
      }
      const lease = hosts.find(({ uuid }) => uuid === target)?.lease;
      // Any other VM would stay with the dead host, and may have a part that only this one has.
      const isMovable = record.policy.class === "anywhere" && record.unfit === undefined;
      if (lease === undefined || !isDead(state, target) || !isMovable) continue;
      const there = movedTo(record, { host: target, hostGeneration: lease.generation }, "running");
      this.#executor.run(vm, () => this.#abandon(vm, seen, there));
    }
  }

  /** @param there the record that names the target */
  async #abandon(vm: string, seen: Found<StoredHaRecord>, there: StoredHaRecord): Promise<boolean> {
    const { self, records, restarts, log } = this.#o;
    // First: otherwise the end of the guest here would look like a stop on purpose.
    if (seen.value?.host === self && !await records.replace(vm, seen, there)) return true;
    restarts.abandonMigration(vm);
    log.warn("high availability: the target of a migration has died", {
      vm,
      host: hostName(this.#o, there.host),
    });
    return true;
  }

  /** Ends a guest in post-copy whose other half is lost. Nobody records the source but as a former host. */
  #endIfHalved({ uuid: vm, record, guest }: VmView, state: State): void {
    const { self, monitor, restarts } = this.#o;
    const others = [record.host, ...record.formerHosts].filter((host) =>
      host !== self && state.hosts.has(host)
    );
    const hasLostSource = others.length > 0 && others.every((host) => isDead(state, host)) && guest !== "off";
    if (monitor.domain(vm) === undefined || !(hasLostSource || guest === "paused")) return;
    this.#executor.run(vm, async () => {
      const part = await restarts.postCopyPart(vm);
      const isLost = part === "left" ? guest === "paused" : part === "arriving" && hasLostSource;
      if (!isLost) return false;
      await restarts.endBroken(vm, "part of its memory was lost in a post-copy migration");
      return true;
    });
  }
}

function isDead({ hosts }: State, host: string): boolean {
  return hosts.get(host)?.proof !== undefined;
}
