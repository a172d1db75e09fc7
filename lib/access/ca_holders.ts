// SPDX-License-Identifier: GPL-2.0-or-later
import type { Cluster } from "../cluster/cluster.ts";
import type { Signers } from "../cluster/signers.ts";
import type { Mode } from "../model/dry_run.ts";
import { HostState } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { type CaState, newestCa, type SharedCa, withHolders, withoutHolder } from "../pki/ca_state.ts";
import type { Clock } from "../std/clock.ts";
import { listed } from "../std/listed.ts";

/** How many hosts hold the CA unless an administrator chooses them. */
const AUTO_HOLDERS = 3;
/** How long new holders may take to fetch the key. */
const FETCH_MS = 45_000, POLL_MS = 250;
/** Longer than a host may take from `virtxd leave` until it is removed. */
const LEAVING_MS = 180_000;
const CANNOT = "Cannot change the CA holders";

export interface CaHoldersOptions {
  readonly ca: Pick<SharedCa, "state" | "change">;
  /** Without the hosts that were removed. */
  readonly cluster: Pick<Cluster, "hosts" | "member">;
  readonly signers: Pick<Signers, "isImpaired">;
  readonly self: string;
  readonly nameOf: (host: string) => string;
  readonly pause: (ms: number) => Promise<void>;
  readonly clock: Clock;
}

/** Decides which hosts hold the CA. Runs on a holder, and throws as SharedList.change. */
export class CaHolders {
  readonly #o: CaHoldersOptions;

  constructor(options: CaHoldersOptions) {
    this.#o = options;
  }

  /** Adds holders if there are too few. One that is down still counts, since it still has the key. */
  async fill(): Promise<void> {
    const { ca } = this.#o;
    if (ca.state && this.#filled(ca.state) !== ca.state) {
      await ca.change(CANNOT, (state) => this.#filled(state));
    }
  }

  /**
   * Sets the holders. Others are dropped only once the new ones have the key, so an interruption leaves too
   * many, never too few.
   * @throws VirtxError conflict; timeout if a new holder does not fetch the key
   */
  async choose(hosts: readonly string[] | "auto", mode: Mode = {}): Promise<void> {
    const { ca, nameOf, pause } = this.#o;
    await ca.change(CANNOT, (state) => {
      if (hosts === "auto") return this.#filled({ ...state, mode: "auto" });
      for (const host of hosts.filter((host) => !state.holders.includes(host))) {
        const obstacle = this.#obstacle(state, host);
        if (obstacle) throw new VirtxError("conflict", `${nameOf(host)} ${obstacle}`);
      }
      if (!hosts.some((host) => this.#isUp(host))) throw new VirtxError("conflict", "none of them is up");
      return withHolders({ ...state, mode: "manual" }, hosts);
    }, mode);
    if (mode.isDryRun) return;

    const awaited = (hosts === "auto" ? ca.state?.holders ?? [] : hosts).filter((host) => this.#isUp(host));
    for (let waited = 0; !awaited.every((host) => this.#hasKey(host)); waited += POLL_MS) {
      if (waited >= FETCH_MS) {
        const names = listed(awaited.filter((host) => !this.#hasKey(host)).map(nameOf));
        throw new VirtxError("timeout", `The CA key has not reached ${names} yet, so no holder was dropped`);
      }
      await pause(POLL_MS);
    }
    if (hosts === "auto") return;
    await ca.change(CANNOT, (state) => {
      if (!hosts.every((host) => state.holders.includes(host)) || !hosts.some((host) => this.#hasKey(host))) {
        throw new VirtxError("conflict", "they have changed in the meantime; try again");
      }
      return state.holders.filter((host) => !hosts.includes(host))
        .reduce((rest, host) => withoutHolder(rest, host), state);
    });
  }

  /**
   * Drops a holder before it leaves and deletes its key. If all leave at once, the last one is refused.
   * @throws VirtxError conflict
   */
  async retire(host: string, mode?: Mode): Promise<void> {
    const { ca, self, nameOf, clock } = this.#o;
    if (!ca.state?.holders.includes(host)) return;
    await ca.change(`Cannot let ${nameOf(host)} leave`, (state) => {
      if (host !== self && state.holders.includes(self)) {
        return withoutHolder(state, host, clock() + LEAVING_MS);
      }
      throw new VirtxError(
        "conflict",
        msg`no other host is sure to keep the cluster CA; see [virtx ca status]`,
      );
    }, mode);
  }

  /**
   * Records a cluster backup.
   * @param certificate of the newest CA in it
   * @throws VirtxError conflict if the cluster has a newer one
   */
  async recordBackup(certificate: string, mode?: Mode): Promise<void> {
    await this.#o.ca.change("Cannot record the backup", (state) => {
      if (certificate === newestCa(state)) {
        return { ...state, backup: { made: this.#o.clock(), certificate } };
      }
      throw new VirtxError("conflict", "it lacks the newest CA; make another one");
    }, mode);
  }

  #filled(state: CaState): CaState {
    const missing = AUTO_HOLDERS - state.holders.length;
    if (state.mode !== "auto" || missing <= 0) return state;
    const candidates = [...this.#o.cluster.hosts()].map(({ peer }) => peer.uuid)
      .filter((host) => !state.holders.includes(host) && this.#obstacle(state, host) === undefined);
    return withHolders(state, candidates.sort().slice(0, missing));
  }

  /** Why a host cannot become a holder now. */
  #obstacle({ former }: CaState, host: string): string | undefined {
    if (this.#o.cluster.member(host)?.peer.isTooOld) return "has to be upgraded first";
    if (!this.#isUp(host)) return "is down, lacks the shared storage, or is not a member";
    if (this.#isUnsecured(host)) return "is not secured";
    return (former[host] ?? 0) > this.#o.clock() ? "is leaving the cluster" : undefined;
  }

  #isUp(host: string): boolean {
    const { cluster, signers, self } = this.#o;
    return host === self || (cluster.member(host)?.cstate === HostState.active && !signers.isImpaired(host));
  }

  #isUnsecured(host: string): boolean {
    const peer = this.#o.cluster.member(host)?.peer;
    return peer !== undefined && !peer.capabilities.has("shared_ca");
  }

  #hasKey(host: string): boolean {
    return host === this.#o.self ||
      (this.#isUp(host) && this.#o.cluster.member(host)?.peer.isSigner === true);
  }
}
