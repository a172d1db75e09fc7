// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The rules by which a host keeps its guests while no host has the storage. The service and the simulator
 * both run them. See ha-proof.md. Times are seconds on the host's monotonic clock.
 *
 *   leased --all promise--> released --the same versions again--> leased
 *                              \\--the promises end, or another version--> killed --> exited
 */
import { failingAfterS, type LeaseTiming } from "../lease.ts";
import { isRenewing } from "./promises.ts";

/**
 * What has become of a guest that is held.
 * - `busy`: a call for it is under way, or sanlock does not answer.
 * - `released`: it executes without its leases. `leased`: it has all of them.
 * - `paused`: it cannot execute until libvirt has taken its leases.
 * - `lost`: it can never get its leases at their old versions.
 */
export type HeldState = "busy" | "released" | "leased" | "paused" | "lost" | "exited";

/** What a host knows at one step. */
export interface HoldSight<Guest> {
  /** Undefined unless it is in the lockspace. */
  readonly renewalAgeS: number | undefined;
  /** Whether sanlock would begin a join. */
  readonly isOutside: boolean;
  /** All other hosts. */
  readonly peers: readonly string[];
  /** Each release occupies one of sanlock's workers until the storage answers. */
  readonly workers: number;
  /** The guests that run under their leases and do not migrate, the most important first. */
  candidates(): readonly Guest[];
  stateOf(guest: Guest): HeldState;
}

/** Actions are carried out in their order. No guest is released unless the watchdog has its expiry. */
export type HoldAction<Guest> =
  | { readonly kind: "ask"; readonly peers: readonly string[] }
  /** Without an expiry, the watchdog is disarmed. */
  | { readonly kind: "arm"; readonly expiresAtS: number | undefined }
  | { readonly kind: "join" }
  | { readonly kind: "release" | "acquire" | "kill"; readonly guest: Guest };

/** How long after its last renewal a host asks for promises. Two renewals have failed by then. */
function holdAfterS({ ioTimeoutS }: LeaseTiming): number {
  return 6 * ioTimeoutS;
}

export class GuestHold<Guest> {
  readonly #timing: LeaseTiming;
  readonly #held = new Set<Guest>();
  readonly #killed = new Set<Guest>();
  /** By host, when this one asked for the last promise that it has got. */
  readonly #askedAtS = new Map<string, number>();
  #expiresAtS: number | undefined;

  constructor(timing: LeaseTiming) {
    this.#timing = timing;
  }

  /** The guests that may execute without their leases, also those that were killed and have not exited. */
  get guests(): ReadonlySet<Guest> {
    return this.#held;
  }

  /** When the guests are killed unless the promises are renewed. */
  get expiresAtS(): number | undefined {
    return this.#expiresAtS;
  }

  /** A promise counts from the question, since the answer can be late. */
  promised(peer: string, askedAtS: number): void {
    this.#askedAtS.set(peer, Math.max(askedAtS, this.#askedAtS.get(peer) ?? -Infinity));
  }

  /** Kills these guests from the next step on, also if another process has held them. */
  giveUp(guests: Iterable<Guest>): void {
    for (const guest of guests) {
      this.#held.add(guest);
      this.#killed.add(guest);
    }
  }

  /** Takes back the first releases of a hold, which were not carried out. The next step disarms. */
  withdraw(): void {
    this.#held.clear();
    this.#expiresAtS = -Infinity;
  }

  step(nowS: number, sight: HoldSight<Guest>): readonly HoldAction<Guest>[] {
    const isExpired = nowS >= (this.#expiresAtS ?? Infinity);
    const actions = [...this.#held].flatMap((guest) => this.#judge(guest, isExpired, sight) ?? []);
    // While a killed guest lives, the expiry stays where it is, so that the watchdog ends it in time.
    if (this.#killed.size > 0) return actions;
    const newcomers = isExpired ? [] : this.#newcomers(sight);
    if (this.#held.size === 0 && newcomers.length === 0) return this.#rest();
    actions.push(...this.#renew(nowS, sight.peers));
    if (sight.isOutside) actions.push({ kind: "join" });
    if ((this.#expiresAtS ?? -Infinity) < nowS + this.#timing.ioTimeoutS) return actions;
    for (const guest of newcomers) {
      this.#held.add(guest);
      actions.push({ kind: "release", guest });
    }
    return actions;
  }

  #judge(guest: Guest, isExpired: boolean, sight: HoldSight<Guest>): HoldAction<Guest> | undefined {
    const state = sight.stateOf(guest);
    const isKilled = this.#killed.has(guest);
    if (state === "exited" || (!isKilled && (state === "leased" || state === "paused"))) {
      this.#held.delete(guest);
      this.#killed.delete(guest);
      return undefined;
    }
    if (isKilled || isExpired || state === "lost") {
      this.#killed.add(guest);
      return { kind: "kill", guest };
    }
    const canAcquire = state === "released" && isRenewing(sight.renewalAgeS, this.#timing);
    return canAcquire ? { kind: "acquire", guest } : undefined;
  }

  /** Once the lockspace fails, sanlock has signalled the guests, and it is too late. */
  #newcomers(sight: HoldSight<Guest>): readonly Guest[] {
    const ageS = sight.renewalAgeS ?? Infinity;
    if (ageS < holdAfterS(this.#timing) || ageS >= failingAfterS(this.#timing)) return [];
    const room = Math.max(0, sight.workers - this.#held.size);
    return sight.candidates().filter((guest) => !this.#held.has(guest)).slice(0, room);
  }

  #renew(nowS: number, peers: readonly string[]): readonly HoldAction<Guest>[] {
    const askedAtS = (peer: string): number => this.#askedAtS.get(peer) ?? -Infinity;
    const due = peers.filter((peer) => nowS - askedAtS(peer) >= this.#timing.ioTimeoutS);
    const actions: HoldAction<Guest>[] = due.length > 0 ? [{ kind: "ask", peers: due }] : [];
    // The rest of a promise is the watchdog's time.
    const expiresAtS = Math.min(nowS, ...peers.map(askedAtS)) + failingAfterS(this.#timing);
    if (expiresAtS <= Math.max(nowS, this.#expiresAtS ?? -Infinity)) return actions;
    this.#expiresAtS = expiresAtS;
    return [...actions, { kind: "arm", expiresAtS }];
  }

  #rest(): readonly HoldAction<Guest>[] {
    this.#askedAtS.clear();
    if (this.#expiresAtS === undefined) return [];
    this.#expiresAtS = undefined;
    return [{ kind: "arm", expiresAtS: undefined }];
  }
}
