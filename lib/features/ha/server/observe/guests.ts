// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessDefect } from "../../../../diagnostics/defect.ts";
import { DomainState, ShutoffReason } from "../../../../libvirt/bindings/constants.ts";
import { Runstate } from "../../../../model/enums.ts";
import type { StoredHaRecord } from "../../../../registry/ha_records.ts";
import type { Guest } from "../../model/decide/types.ts";
import type { HaParts } from "./parts.ts";

/** How long it is believed that a guest holds its lease. It loses that only with the lockspace. */
const GUARD_MS = 30_000;

/** The states in which libvirt is in the middle of a start, an end or a migration, whoever has ordered it. */
const PASSING: readonly (Runstate | undefined)[] = [
  Runstate.startup,
  Runstate.migrating,
  Runstate.terminating,
];

/** The reasons of libvirt for a guest that is off because somebody wanted that. */
const ON_PURPOSE: readonly number[] = [
  ShutoffReason.destroyed,
  ShutoffReason.saved,
  ShutoffReason.fromSnapshot,
];

/** Tells what this host's libvirt has of VMs, in the words of the decision core. */
export class LocalGuests {
  readonly #o: HaParts;
  /** When sanlock last said that the guest of a VM holds its lease. */
  readonly #guarded = new Map<string, number>();

  constructor(parts: HaParts) {
    this.#o = parts;
  }

  /** Forgets which guests hold leases, because this host may have left the lockspace. */
  doubt(): void {
    this.#guarded.clear();
  }

  isBusy(vm: string): boolean {
    const { monitor, restarts } = this.#o;
    return restarts.isBusy(vm) || PASSING.includes(monitor.domain(vm)?.runstate);
  }

  async of(vm: string, record: StoredHaRecord): Promise<Guest> {
    const { self, monitor, hypervisor, restarts } = this.#o;
    if (!hypervisor.connected || monitor.staleSince !== undefined) return "unknown";
    const runstate = monitor.domain(vm)?.runstate;
    if (record.host !== self) this.#guarded.delete(vm);
    if (runstate === Runstate.running || runstate === Runstate.pmsuspended) return await this.#executing(vm);
    this.#guarded.delete(vm);
    if (runstate === Runstate.paused) return "paused";
    if (runstate === Runstate.none || PASSING.includes(runstate)) return "unknown";
    const isExpected = record.host === self && record.desired === "running" &&
      (record.phase === "running" || record.phase === "unguarded");
    if (!isExpected || runstate === Runstate.crashed) return "off";
    if (runstate !== undefined) return await this.#ended(vm);
    // It was stopped, and at once undefined or migrated.
    if (monitor.ends.wasJustStopped(vm)) return "shutdown";
    return await restarts.holder(vm) === self ? "off" : "migrated";
  }

  async #executing(vm: string): Promise<Guest> {
    if (performance.now() - (this.#guarded.get(vm) ?? -Infinity) < GUARD_MS) return "running";
    const guard = await this.#o.restarts.guardOf(vm);
    // A guest that has ended meanwhile has no lease either.
    if (guard === undefined || this.#o.monitor.domain(vm)?.runstate === Runstate.poweroff) return "unknown";
    if (guard !== "lease") return "unleased";
    this.#guarded.set(vm, performance.now());
    return "running";
  }

  async #ended(vm: string): Promise<Guest> {
    const { hypervisor, monitor, log } = this.#o;
    const told = await hypervisor.state(vm).catch(unlessDefect(log, "cannot read a domain's state", { vm }));
    if (told?.state !== DomainState.shutoff) return "unknown";
    if (told.reason === ShutoffReason.migrated) return "migrated";
    if (told.reason === ShutoffReason.shutdown) return monitor.ends.wasSignalled(vm) ? "off" : "shutdown";
    if (told.reason === ShutoffReason.unknown && monitor.ends.wasJustStopped(vm)) return "shutdown";
    return ON_PURPOSE.includes(told.reason) ? "shutdown" : "off";
  }
}
