// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logFailure } from "../diagnostics/defect.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { failingAfterS, type LeaseMode, type LeaseTiming, missedAfterMs } from "../model/lease.ts";
import { readIfAny } from "../posix/read_if_any.ts";
import { unlessMissing } from "../posix/unless_missing.ts";
import { inBackground } from "../std/background.ts";
import { delay } from "../std/delay.ts";
import { regularly } from "../std/regularly.ts";
import { SingleFlight } from "../std/single_flight.ts";
import type { LeaseEngine } from "./engine.ts";
import type { Holds } from "./hold/holds.ts";
import type { HostIds } from "./host_ids.ts";
import { DEFAULT_FIRE_TIMEOUT_S, type HostSetup } from "./host_setup.ts";
import type { LockDirectory } from "./lock_directory.ts";

/** How often to look whether this host is still in the lockspace, and to try again if it is not. */
const LOOK_MS = 5_000;
/** The cause of the fault in {@link Health}. */
const CAUSE = "leases";
/** A join takes minutes after a crash, since sanlock first waits for the old lease of this host to expire. */
const JOIN_MS = 600_000;

/** Dependencies of {@link Lockspace}. */
export interface LockspaceOptions {
  readonly mode: LeaseMode;
  /** The io_timeout of the cluster, if this host is the first to use leases. */
  readonly ioTimeoutS: number;
  readonly hostUuid: string;
  /** A lasting file of this host. It has the id of the storage on which the host has used leases. */
  readonly memory: string;
  readonly setup: Pick<HostSetup, "libvirtUsesSanlock" | "fireTimeoutS">;
  readonly directory: LockDirectory;
  readonly ids: HostIds;
  /** Loads the engine. @throws VirtxError unavailable */
  readonly engine: () => Promise<LeaseEngine>;
  /** The shared storage: its id, and why it cannot be written now. */
  readonly storage: { readonly id: string | undefined; check(): Promise<VirtxError | undefined> };
  /** The names of the guests that execute here and have leases in their definitions. */
  readonly guests: () => readonly string[];
  readonly holds?: Holds | undefined;
  /** Gets this host's id when it has joined. */
  readonly joined: (id: number) => void;
  readonly health: Health;
  readonly log: Logger;
}

/** This host as a member of the lockspace. */
export interface Member {
  readonly engine: LeaseEngine;
  readonly id: number;
  readonly timing: LeaseTiming;
  /** When it joined (performance.now). Undefined if that was before virtxd started. */
  readonly joinedAt?: number | undefined;
}

/**
 * Decides whether this host uses leases, and keeps it in the lockspace if it does. It never leaves: guests
 * keep their leases while virtxd is stopped. A host that does not use leases loads and polls nothing.
 */
export class Lockspace implements Disposable {
  readonly #o: LockspaceOptions;
  #engine: LeaseEngine | undefined;
  #member: Member | undefined;
  #fault: string | undefined;
  #watch: Disposable | undefined;
  readonly #looks = new SingleFlight(() => this.#look());
  #isOutside = false;
  #isDisposed = false;

  constructor(options: LockspaceOptions) {
    this.#o = options;
  }

  get mode(): LeaseMode {
    return this.#o.mode;
  }

  /** Undefined if this host was not in the lockspace at the last look. */
  get member(): Member | undefined {
    return this.#member;
  }

  /** Why this host, which uses leases, cannot start guests under them. Undefined if it can. */
  get fault(): string | undefined {
    return this.#fault;
  }

  /** Whether sanlock has said that this host is not in the lockspace, so that no guest here holds leases. */
  get isOutside(): boolean {
    return this.#isOutside;
  }

  /** Joins in the background, if this host uses leases. */
  async start(): Promise<void> {
    const { mode, memory, holds } = this.#o;
    if (mode === "off") {
      await unlessMissing(Deno.remove(memory));
      if (holds) await unlessMissing(Deno.remove(holds.files.plan.path)); // which ends the hold service
    }
    await this.isUsed();
  }

  [Symbol.dispose](): void {
    this.#isDisposed = true;
    this.#watch?.[Symbol.dispose]();
  }

  /**
   * Whether this host uses leases, though it may not be able to now. With `auto` it does once libvirt is
   * configured for them, and from then on whatever becomes of that configuration.
   */
  async isUsed(): Promise<boolean> {
    const { mode, setup, memory } = this.#o;
    if (this.#watch !== undefined || mode === "off") return mode !== "off";
    const isUsed = mode === "required" || await setup.libvirtUsesSanlock() ||
      await readIfAny(memory) !== undefined;
    if (isUsed && this.#watch === undefined && !this.#isDisposed) {
      this.#watch = regularly(LOOK_MS, () => inBackground(this.look()));
      inBackground(this.look());
    }
    return isUsed;
  }

  /** Brings {@link member} and {@link fault} up to date, and joins if need be. That can take minutes. */
  look(): Promise<void> {
    return this.#looks.run();
  }

  /**
   * In how many seconds sanlock kills this host's leased guests. 0 if the lease has expired or sanlock is
   * gone. Undefined while renewals are on time.
   * @param isStorageAway counts down before the next renewal is late
   */
  async secondsLeft(isStorageAway = false): Promise<number | undefined> {
    if (this.#watch === undefined) return undefined;
    const engine = this.#engine ??= await this.#o.engine(), member = this.#member;
    if ((await engine.place().catch(() => undefined))?.phase !== "joined") return 0;
    if (member === undefined) return undefined;
    const periodS = 2 * member.timing.ioTimeoutS, lateS = missedAfterMs(member.timing) / 1_000;
    const ageS = await engine.renewalAgeS(member.id, isStorageAway ? -1 : periodS + lateS);
    if (ageS === undefined || (ageS <= lateS && !isStorageAway)) return undefined;
    return Math.max(0, failingAfterS(member.timing) - ageS);
  }

  async #look(): Promise<void> {
    const { setup, log } = this.#o;
    try {
      const engine = this.#engine ??= await this.#o.engine();
      const place = await engine.place();
      this.#isOutside = place === undefined;
      if (place?.phase !== "joined" || place.id !== this.#member?.id) {
        this.#member = undefined;
        this.#member = await this.#join(engine);
        this.#isOutside = false;
      }
      const ignores = 'libvirt ignores them; set lock_manager = "sanlock" in /etc/libvirt/qemu.conf and ' +
        "restart libvirt, or give leases up with --leases off";
      this.#report(await setup.libvirtUsesSanlock() ? undefined : ignores);
    } catch (error) {
      if (isDefect(error) && errorMessage(error) !== this.#fault) {
        logFailure(log, "warn", "cannot join", error);
      }
      this.#member = undefined;
      this.#report(errorMessage(error));
    }
  }

  async #join(engine: LeaseEngine): Promise<Member> {
    const { directory, ids, hostUuid, storage, memory, log } = this.#o;
    const refusal = await storage.check();
    if (refusal !== undefined) throw refusal;
    const timing = await this.#prepare(engine);
    let place = await engine.place();
    if (place === undefined) this.#requireNoGuests();
    const id = await ids.claim(hostUuid, place?.id);
    const isNew = place?.phase !== "joined";
    if (isNew) this.#report("this host is joining sanlock's lockspace", "info");
    if (place === undefined) await engine.join(directory.lockspace, id, timing.ioTimeoutS);
    // An earlier virtxd may have begun to join.
    while ((place = await engine.place())?.phase === "joining" && !this.#isDisposed) await delay(500);
    if (place?.phase !== "joined") {
      throw new VirtxError("unavailable", msg`sanlock has left the lockspace; its log may show why`);
    }
    await this.#beginQuietTime(engine, id);
    await Deno.writeTextFile(memory, storage.id ?? "", { mode: 0o600 });
    log.info("in sanlock's lockspace", { id, ...timing });
    this.#o.joined(id);
    return { engine, id, timing, joinedAt: isNew ? performance.now() : undefined };
  }

  /** It goes by the generation, since the hold service or an earlier virtxd may have made the join. */
  async #beginQuietTime(engine: LeaseEngine, id: number): Promise<void> {
    const { holds, directory } = this.#o;
    if (holds === undefined) return;
    const [own] = await engine.hostLeases(directory.lockspace, id, id);
    holds.noteJoin(own?.generation ?? 0);
  }

  /**
   * Guests have outlived sanlock if it was killed on a host without a watchdog. A join would tell the other
   * hosts at once that these guests have ended.
   */
  #requireNoGuests(): void {
    if (this.#o.holds?.guests.length) {
      throw new VirtxError(
        "unavailable",
        msg`its guests are held, and it is about to join the lockspace again`,
      );
    }
    const guests = this.#o.guests();
    if (guests.length === 0) return;
    const why = msg`guests run without their leases, which sanlock has lost: ${guests.join(", ")}; stop them`;
    throw new VirtxError("unavailable", why);
  }

  /** Creates the lockspace if there has never been one, and makes sure that this host has its timing. */
  async #prepare(engine: LeaseEngine): Promise<LeaseTiming> {
    const { directory, ids, setup, storage, memory, ioTimeoutS } = this.#o;
    const fireTimeoutS = await engine.hasFireTimeout() ? await setup.fireTimeoutS() : DEFAULT_FIRE_TIMEOUT_S;
    const own = { ioTimeoutS, fireTimeoutS };
    await directory.sweep();
    // A new lockspace would show all leases as free, while other hosts may still renew the old one.
    const wasThere = await readIfAny(memory) === (storage.id ?? "") || (await ids.hosts()).size > 0;
    if (!wasThere && !await directory.hasLockspace()) await directory.makeLockspace(engine, own);
    if (!await directory.hasLockspace()) {
      throw new VirtxError(
        "storage",
        msg`the lockspace "${directory.lockspace}" is gone; if no guest has leases any more, remove its
          directory, the files /vms/xml/*/lockid, and ${memory} on one host`,
      );
    }
    const timing = await directory.timing(own);
    if (timing.fireTimeoutS === fireTimeoutS) return timing;
    throw new VirtxError(
      "unavailable",
      msg`sanlock's watchdog_fire_timeout is ${fireTimeoutS} s here and ${timing.fireTimeoutS} s in the cluster,
        so one host could take a lease too early; set it in /etc/sanlock/sanlock.conf (sanlock 3.9 or later)`,
    );
  }

  #report(fault: string | undefined, level: "info" | "warn" = "warn"): void {
    const { health, log } = this.#o;
    const isNew = fault !== this.#fault;
    this.#fault = fault;
    if (fault === undefined) return void health.clear(CAUSE);
    health.report(CAUSE, {
      code: "leases_unavailable",
      reason: msg`no guest can start under leases: ${fault}`,
      ...level === "info" && { expectedMs: JOIN_MS },
    });
    if (isNew) log[level]("leases cannot be used now", { reason: fault });
  }
}
