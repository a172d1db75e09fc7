// SPDX-License-Identifier: GPL-2.0-or-later
import { HostState, Runstate } from "../../../../model/enums.ts";
import type { HaParts } from "./parts.ts";

/** How many quiet records a sweep reads anyway, in turn. */
const IN_TURN = 20;

/** Picks the HA records that a periodic sweep skips, so that idle load does not grow with the cluster. */
export class QuietRecords {
  /** The gossiped timestamp of each VM at the last sweep. */
  #seen: ReadonlyMap<string, number | undefined> = new Map();
  #next = 0;

  constructor(private readonly o: Pick<HaParts, "self" | "records" | "inventory" | "monitor">) {}

  /** The VMs of other, healthy hosts whose gossip agrees with their record, and has not changed. */
  pick(): ReadonlySet<string> {
    const { self, records, inventory, monitor } = this.o;
    const quiet = [...records.known].filter(([uuid, { value, flaw }]) => {
      const vm = inventory.vm(uuid);
      if (flaw !== undefined || monitor.domain(uuid) || vm?.ts !== this.#seen.get(uuid)) return false;
      if (vm === undefined) return value === undefined;
      if (vm.cstate !== HostState.active || inventory.host(vm.host)?.conditions?.length) return false;
      return value === undefined || value.host !== self && value.host === vm.host &&
          vm.lastrunstate === (value.desired === "running" ? Runstate.running : Runstate.poweroff);
    }).map(([uuid]) => uuid);
    this.#seen = new Map(records.known.keys().map((uuid) => [uuid, inventory.vm(uuid)?.ts]));
    const from = this.#next < quiet.length ? this.#next : 0;
    this.#next = from + IN_TURN;
    return new Set(quiet.toSpliced(from, IN_TURN));
  }
}
