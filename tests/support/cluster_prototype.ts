// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Runstate } from "../../lib/model/enums.ts";
import type { VmInfo } from "../../lib/model/vm.ts";
import { inBackground } from "../../lib/std/background.ts";
import { encodeHostInfo, encodeVmEvent, encodeVmInfo, hostInfoOf } from "../../lib/wire/records.ts";
import type { SimAgent } from "./cluster_serf.ts";
import type { ClusterSim } from "./cluster_sim.ts";
import { hostEntry, numberedUuid } from "./vm_info.ts";

const CYCLE_MS = 15_000;

/** A host of openSUSE/virtx in a {@link ClusterSim}. It repeats its VMs, and never says that one has left. */
export class SimPrototype {
  readonly uuid: string;
  readonly vms = new Map<string, VmInfo>();
  readonly #agent: SimAgent;

  constructor(private readonly sim: ClusterSim) {
    this.uuid = numberedUuid(2_000_000 + sim.prototypes.size);
    this.#agent = sim.serf.join(`prototype${sim.prototypes.size}`, { uuid: this.uuid });
    sim.prototypes.add(this.uuid);
    sim.time.after(CYCLE_MS * sim.random(), () => this.#repeat());
  }

  put(vm: VmInfo): void {
    const info = { ...vm, host: this.uuid, ts: this.sim.clock() };
    this.vms.set(info.uuid, info);
    this.#send("VI", encodeVmInfo(info));
  }

  report(uuid: string, runstate: Runstate): void {
    this.#send("VE", encodeVmEvent({ uuid, host: this.uuid, runstate, ts: this.sim.clock() }));
  }

  remove(uuid: string): void {
    this.vms.delete(uuid);
    this.report(uuid, Runstate.deleted);
  }

  #repeat(): void {
    this.#send("HI", encodeHostInfo(hostInfoOf(hostEntry({ uuid: this.uuid, ts: this.sim.clock() }))));
    for (const vm of this.vms.values()) this.put(vm);
    this.sim.time.after(CYCLE_MS, () => this.#repeat());
  }

  #send(name: string, payload: Uint8Array | undefined): void {
    assert.ok(payload);
    inBackground(this.#agent.userEvent(name, payload));
  }
}
