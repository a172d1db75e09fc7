// SPDX-License-Identifier: GPL-2.0-or-later
import { GuestHold } from "../../../../model/hold/guest_hold.ts";
import { isWilling, quietUntilS } from "../../../../model/hold/promises.ts";
import type { LeaseTiming } from "../../../../model/lease.ts";
import { WATCHDOG_MARGIN_S } from "./sanlock.ts";
import type { EventKind, ScenarioHost } from "./scenario.ts";

/** The real rules. Tests replace them with broken ones. */
export const HOLD_RULES = { GuestHold, isWilling, quietUntilS };
export type HoldRules = typeof HOLD_RULES;

interface Machine {
  readonly spec: ScenarioHost;
  readonly runs: boolean;
  readonly clock: number;
  has(kind: EventKind): boolean;
}

/** The guests that one host holds, and its promises, until it is reset. hold_service.ts changes them. */
export class SimHold<Vm> {
  /** The guests that were released, with the versions that their leases had. */
  readonly versions = new Map<Vm, number>();
  rules: GuestHold<Vm>;
  /** Whether its host has been in the lockspace. virtxd starts the service after a join. */
  hasJoined = false;
  joinedAtS = -Infinity;
  promisedAtS = -Infinity;
  troubledAtS = -Infinity;
  /** Whether it wants sanlock to join. */
  isJoining = false;
  /** The promises that are on their way to it. */
  answers: { readonly peer: string; readonly askedAtS: number; readonly atS: number }[] = [];
  /** Its expiry at wdmd. */
  expiresAtS = Infinity;
  /** That of a process that has died, which nobody can move. */
  #orphanedExpiryS = Infinity;

  constructor(
    private readonly host: Machine,
    private readonly timing: LeaseTiming,
    private readonly code: HoldRules,
  ) {
    this.rules = new code.GuestHold(timing);
  }

  get runs(): boolean {
    return this.hasJoined && this.host.runs && !this.host.spec.isOld && !this.host.has("hold-hung");
  }

  get isHolding(): boolean {
    return this.rules.guests.size > 0;
  }

  get isWilling(): boolean {
    return this.runs && this.code.isWilling(this.troubledAtS, this.host.clock, this.timing);
  }

  /** How many seconds its host is still quiet. */
  get quietForS(): number {
    return this.host.spec.isOld ? 0 : this.code.quietUntilS(this, this.timing) - this.host.clock;
  }

  get isOverdue(): boolean {
    const expiresAtS = Math.min(this.expiresAtS, this.#orphanedExpiryS);
    return this.host.clock >= expiresAtS + this.timing.fireTimeoutS - WATCHDOG_MARGIN_S;
  }

  /** Replaces the process. The new one finds the guests of the old one in its file. */
  restart(): void {
    const { guests } = this.rules;
    this.#orphanedExpiryS = Math.min(this.#orphanedExpiryS, this.expiresAtS);
    this.expiresAtS = Infinity;
    this.troubledAtS = -Infinity;
    this.answers = [];
    this.rules = new this.code.GuestHold(this.timing);
    this.rules.giveUp(guests);
  }
}
