// SPDX-License-Identifier: GPL-2.0-or-later
import { BmcTrigger, type LeaseHeartbeat } from "../bmc_trigger.ts";
import { HEARTBEAT_MS } from "../silence.ts";
import type { Checker } from "./invariants.ts";
import { NOTICE_S } from "./virtxd.ts";
import type { SimHost, World } from "./world.ts";

/** How long a BMC takes to cut the power. */
const SWITCH_S = 2;
/** For how long the hosts have been writing heartbeats when a scenario begins. */
const HISTORY_S = 120;

/** What fencing reads and writes in the lockspace. */
interface Lockspace {
  silentS(host: SimHost): number;
  declareDead(host: SimHost, proof: "fence"): void;
}

/** The part of one virtxd that fences. */
interface Watcher {
  trigger: BmcTrigger;
  /** When it begins to write its next heartbeat. */
  beatAtS: number;
  readonly heardAtS: Map<SimHost, number>;
}

/** Heartbeats and BMCs, with the real trigger. It does without the daemon's turns and exclusive lease. */
export class Fencing {
  readonly #watchers = new Map<SimHost, Watcher>();
  readonly #heartbeats = new Map<SimHost, LeaseHeartbeat>();
  /** The power cuts that BMCs have accepted and not carried out yet, by their targets. */
  readonly #cuts = new Map<SimHost, { readonly by: readonly SimHost[]; readonly atS: number }>();

  constructor(
    private readonly world: World,
    private readonly checker: Checker,
    private readonly lockspace: Lockspace,
  ) {
    for (const host of world.hosts.filter(({ spec }) => !spec.isOld)) {
      const trigger = new BmcTrigger();
      for (let atMs = -1_000 * HISTORY_S; atMs < 0; atMs += HEARTBEAT_MS) trigger.wrote(atMs);
      this.#watchers.set(host, { trigger, beatAtS: 0, heardAtS: new Map() });
      this.#heartbeats.set(host, { ...this.#leaseOf(host), beat: "" });
    }
  }

  /** Lets one second pass. */
  tick(): void {
    for (const [host, watcher] of this.#watchers) this.#watch(host, watcher);
    for (const host of this.world.hosts) this.#fence(host);
  }

  #watch(host: SimHost, watcher: Watcher): void {
    const { world } = this;
    const { nowS } = world;
    if (host.upAtS > nowS || host.has("virtxd-killed")) watcher.trigger = new BmcTrigger();
    const lost = new Map<string, LeaseHeartbeat>();
    for (const [other, heartbeat] of this.#heartbeats) {
      if (world.hears(host, other) || host.has("serf-killed")) watcher.heardAtS.set(other, nowS);
      if (nowS - (watcher.heardAtS.get(other) ?? 0) >= NOTICE_S) lost.set(other.name, heartbeat);
    }
    if (!host.hasVirtxd || !host.isMember) return;
    if (nowS >= watcher.beatAtS + host.delayS) {
      this.#heartbeats.set(host, { ...this.#leaseOf(host), beat: String(nowS) });
      watcher.trigger.wrote(clockMs(host));
      watcher.beatAtS = nowS + HEARTBEAT_MS / 1_000;
    }
    watcher.trigger.observe(lost, clockMs(host));
  }

  #fence(host: SimHost): void {
    const { world, checker } = this;
    const cut = this.#cuts.get(host);
    if (cut !== undefined) return cut.atS <= world.nowS ? this.#powerOff(host) : undefined;
    if (host.sanlock.sector.isLeft) return;
    const hasMissed = this.lockspace.silentS(host) >= 3 * world.scenario.timing.ioTimeoutS;
    const askers = world.hosts.filter((other) =>
      other !== host && other.hasVirtxd && world.canLease(other) &&
      (hasMissed || this.#isTriggered(other, host))
    );
    if (askers.length === 0) return;
    if (host.upAtS === Infinity) return this.#confirm(host);
    const isWanted = world.nowS >= world.frozenUntilS &&
      world.vms.some(({ record }) => record.host === host.name && record.desired === "running");
    const by = askers.filter((asker) =>
      !world.hears(asker, host) && (this.#isTriggered(asker, host) || this.#isFailing(asker, host))
    );
    if (!isWanted || by.length === 0) return;
    const rival = by.find((asker) => this.#cuts.get(asker)?.by.includes(host));
    if (rival) checker.violate("H8", host.name, `and ${rival.name} fence each other`);
    this.#cuts.set(host, { by, atS: world.nowS + SWITCH_S });
  }

  #isTriggered(asker: SimHost, host: SimHost): boolean {
    const trigger = this.#watchers.get(asker)?.trigger;
    const unrenewedMs = 1_000 * this.lockspace.silentS(host);
    return !!trigger && trigger.dueForMs(host.name, this.#leaseOf(host), unrenewedMs, clockMs(asker)) >= 0;
  }

  #isFailing(asker: SimHost, host: SimHost): boolean {
    return asker.hold.quietForS <= 0 &&
      asker.sanlock.stateOf(host.sanlock.sector, asker.clock) === "failing" &&
      this.lockspace.silentS(host) >= 8 * this.world.scenario.timing.ioTimeoutS;
  }

  #powerOff(host: SimHost): void {
    this.#cuts.delete(host);
    this.world.tell("fact", host.name, "is powered off by its fence device");
    this.checker.harms(host, "was fenced");
    this.world.reset(host);
    this.#confirm(host);
  }

  #confirm(host: SimHost): void {
    this.world.tell("fact", host.name, "is off, says its fence device");
    this.lockspace.declareDead(host, "fence");
  }

  /** The model counts renewals, while sanlock stamps them with seconds. */
  #leaseOf({ sanlock: { sector } }: SimHost): { generation: number; stamp: bigint; ioTimeoutS: number } {
    const { ioTimeoutS } = this.world.scenario.timing;
    return { generation: sector.generation, stamp: BigInt(2 * ioTimeoutS * sector.stamp), ioTimeoutS };
  }
}

function clockMs({ clock, jumpS }: SimHost): number {
  return 1_000 * (clock + jumpS);
}
