// SPDX-License-Identifier: GPL-2.0-or-later
import { watchdogDelayS } from "../../../../lease/watchdog.ts";
import type { Found, StoredHaRecord } from "../../../../registry/ha_records.ts";
import { unfitness } from "../observe/fitness.ts";
import type { ObservedState } from "../observe/observer.ts";
import type { HaParts } from "../observe/parts.ts";
import type { Executor } from "./executor.ts";
import { joined, messageAt } from "../../../../model/message.ts";

/** How often a record is checked although neither it nor the VM's definition has changed. */
const CHECK_MS = 60_000;

/**
 * Keeps the parts of records true about which the decision core knows nothing: whether a VM still exists and
 * is fit, the signature, and the records of VMs without high availability that only wait for former hosts.
 */
export class Upkeep {
  readonly #o: HaParts;
  readonly #executor: Executor;
  readonly #checked = new Map<
    string,
    { readonly generation: number; readonly xml?: string; readonly at: number }
  >();
  /** How long the watchdog takes. That can only change with a new generation in the lockspace. */
  #watchdog: { readonly generation: number; readonly delayS: number | undefined } | undefined;

  constructor(parts: HaParts, executor: Executor) {
    this.#o = parts;
    this.#executor = executor;
  }

  /** Begins what is due. */
  follow({ found, observation: { member } }: ObservedState): void {
    const { self, monitor, inventory } = this.#o;
    if (member === undefined) return;
    for (const vm of this.#checked.keys()) if (!found.has(vm)) this.#checked.delete(vm);
    for (const [vm, seen] of found) {
      const { value: record, generation } = seen;
      const isUnknown = inventory.vm(vm) === undefined;
      if (record === undefined || (!record.isDisabled && !isUnknown && record.host !== self)) continue;
      const xml = monitor.domain(vm)?.xml ?? "", last = this.#checked.get(vm);
      if (last?.generation === generation && last.xml === xml && performance.now() - last.at < CHECK_MS) {
        continue;
      }
      this.#executor.run(vm, async () => {
        const hasChanged = record.isDisabled
          ? await this.#leave(vm, seen, record)
          : isUnknown
          ? await this.#forgetIfGone(vm, seen, record)
          : await this.#check({ uuid: vm, xml }, seen, record, member.generation);
        this.#checked.set(vm, { generation, xml, at: performance.now() });
        return hasChanged;
      });
    }
  }

  async #leave(vm: string, seen: Found<unknown>, record: StoredHaRecord): Promise<boolean> {
    const { self, records, restarts, inventory, cluster } = this.#o;
    if (record.formerHosts.includes(self)) await restarts.discard(vm);
    const isRemoved = (host: string) => cluster.unsure === undefined && inventory.host(host) === undefined;
    const formerHosts = record.formerHosts.filter((host) => host !== self && !isRemoved(host));
    if (formerHosts.length === record.formerHosts.length) return false;
    return await records.replace(vm, seen, { ...record, formerHosts });
  }

  async #forgetIfGone(vm: string, seen: Found<unknown>, record: StoredHaRecord): Promise<boolean> {
    const { records, restarts, log } = this.#o;
    if (!await restarts.isGone(vm)) return false;
    log.info("high availability: the VM is gone", { vm });
    return await records.replace(vm, seen, { ...record, isDisabled: true });
  }

  async #check(
    domain: { readonly uuid: string; readonly xml: string },
    seen: Found<unknown>,
    record: StoredHaRecord,
    generation: number,
  ): Promise<boolean> {
    const { records } = this.#o;
    const resetDelayS = async () => {
      if (this.#watchdog?.generation !== generation) {
        this.#watchdog = { generation, delayS: await watchdogDelayS() };
      }
      return this.#watchdog.delayS;
    };
    const reasons = domain.xml === ""
      ? messageAt(record, "unfit")
      : joined(await unfitness(this.#o, domain, record.policy, { resetDelayS, wasFit: !record.unfit }), "; ");
    const unfit = reasons.text || undefined;
    if (unfit === record.unfit && !records.needsSigning(seen)) return false;
    const unfit_fields = reasons.commands.length > 0 ? reasons.fields : undefined;
    return await records.replace(domain.uuid, seen, { ...record, unfit, unfit_fields });
  }
}
