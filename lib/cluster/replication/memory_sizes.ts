// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { inBackground } from "../../std/background.ts";
import { Job } from "../../std/regularly.ts";
import type { Timers } from "../../std/timers.ts";
import { toVmInfo } from "../inventory/claims.ts";
import type { Inventory } from "../inventory/inventory.ts";
import type { Peer } from "../members/ports.ts";
import type { PeerRequests } from "./peer_requests.ts";
import type { Replicas } from "./replicas.ts";

/** How often to look for VMs without a size, and how many hosts to ask then. */
const LOOK_MS = 10_000, ASKED_MAX = 8;

/** Dependencies of {@link MemorySizes}. */
export interface MemorySizesOptions {
  readonly inventory: Pick<Inventory, "claimsOf" | "putVm">;
  readonly replicas: Pick<Replicas, "want">;
  readonly requests: Pick<PeerRequests, "states">;
  readonly peers: () => readonly Peer[];
  readonly timers: Timers;
  readonly log: Logger;
}

/**
 * Asks hosts for the memory of their VMs where the copy here lacks it. Earlier versions do not pass it on,
 * and the digest does not cover it, so nothing else would notice that after an upgrade.
 */
export class MemorySizes implements Disposable {
  readonly #o: MemorySizesOptions;
  /** For each host that did not tell it either, its epoch then. An upgrade begins another one. */
  readonly #untold = new Map<string, number>();
  #timer: Disposable | undefined;

  constructor(options: MemorySizesOptions) {
    this.#o = options;
  }

  start(): void {
    this.#timer = new Job(() => {
      for (const peer of this.#o.peers().values().filter(({ uuid }) => this.#lacks(uuid)).take(ASKED_MAX)) {
        inBackground(this.#ask(peer));
      }
    }, { timers: this.#o.timers, pauseMs: () => LOOK_MS }).runIn(LOOK_MS);
  }

  [Symbol.dispose](): void {
    this.#timer?.[Symbol.dispose]();
  }

  #lacks(host: string): boolean {
    const { inventory, replicas } = this.#o;
    const epoch = replicas.want(host).since?.epoch;
    return epoch !== undefined && this.#untold.get(host) !== epoch &&
      inventory.claimsOf(host).values().some(({ memory }) => memory === undefined);
  }

  async #ask(peer: Peer): Promise<void> {
    const { inventory, requests, log } = this.#o;
    try {
      const [state] = await requests.states(peer, [{ uuid: peer.uuid, since: undefined }]);
      if (state?.uuid !== peer.uuid) return;
      if (state.vms.some(({ memory }) => memory === undefined)) this.#untold.set(peer.uuid, state.epoch);
      for (const { uuid, ts, memory } of state.vms) {
        const claim = inventory.claimsOf(peer.uuid).get(uuid);
        if (claim?.ts !== ts || claim.memory !== undefined || memory === undefined) continue;
        inventory.putVm({ ...toVmInfo(claim), memory });
      }
    } catch (error) {
      logFailure(log, "debug", "cannot ask a host for the memory of its VMs", error, { host: peer.uuid });
    }
  }
}
