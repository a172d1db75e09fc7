// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import { isAway, VirtxError } from "../model/error.ts";
import { awaitedLater } from "../std/background.ts";
import { settlesWithin } from "../std/timeout.ts";
import { DomainState, ShutoffReason } from "./bindings/constants.ts";
import type { StateReason } from "./bindings/domain.ts";
import { endQemu, findQemu, type Qemu } from "./calls/qemu_process.ts";

/** Options of {@link ForcedEnds}. */
export interface ForcedEndsOptions {
  /** How long a QEMU has to obey SIGTERM. */
  readonly patienceMs: number;
  readonly nameOf: (uuid: string) => string;
  readonly log: Logger;
}

/**
 * Shares of `patienceMs`: how long libvirt may try before virtxd ends the QEMU itself, and how long virtxd
 * then waits for libvirt to clean up.
 */
const ALONE_SHARE = 1 / 5, CLEANUP_SHARE = 1 / 10;

/**
 * Ends domains by force, also if libvirt is away or does not get to it. While a storage hangs, libvirt waits
 * for each QEMU that uses it and for the disks of those that have ended, and these calls block the others.
 */
export class ForcedEnds {
  readonly #o: ForcedEndsOptions;
  /** The domains that were ended without libvirt since their start. */
  readonly #ended = new Set<string>();
  /** The pid files of the domains whose end libvirt has not reported yet. */
  readonly #gone = new Map<string, string>();

  constructor(options: ForcedEndsOptions) {
    this.#o = options;
  }

  /**
   * Ends a domain.
   * @param pidFile contains the pid of its QEMU. Without it, only libvirt can end the domain
   * @param destroy asks libvirt to end it. The signal aborts when that is no longer needed
   * @returns false if the QEMU has ended, and libvirt has not said so
   * @throws the error of `destroy`; VirtxError `unavailable` if the QEMU will only end when its storage
   *   answers
   */
  async run(
    uuid: string,
    pidFile: string,
    destroy: (signal: AbortSignal) => Promise<void>,
  ): Promise<boolean> {
    const { patienceMs, nameOf } = this.#o;
    const over = new AbortController();
    const qemu = findQemu(pidFile, uuid);
    const call = awaitedLater(destroy(over.signal));
    if (qemu === undefined || await settlesWithin(patienceMs * ALONE_SHARE, call) && !await isCutOff(call)) {
      await call;
      return true;
    }
    this.#ended.add(uuid);
    try {
      const destroyed = call.then(() => true);
      const ending = this.#endQemu(qemu, over.signal);
      const hasEnded = await Promise.any([destroyed, ending]).catch(() => destroyed);
      if (hasEnded) return await settlesWithin(patienceMs * CLEANUP_SHARE, call) && !await isCutOff(call);
    } finally {
      over.abort();
    }
    const why = "its QEMU was told to end (SIGKILL), and ends as soon as its storage answers";
    throw new VirtxError("unavailable", `Cannot destroy ${nameOf(uuid)} yet: ${why}`);
  }

  has(uuid: string): boolean {
    return this.#ended.has(uuid);
  }

  /** Call this when a domain's QEMU is gone before libvirt says so. */
  noteGone(uuid: string, pidFile: string): void {
    this.#gone.set(uuid, pidFile);
  }

  /** Call this when a domain has started. */
  forget(uuid: string): void {
    this.#ended.delete(uuid);
    this.#gone.delete(uuid);
  }

  /**
   * Corrects a state that libvirt reports. If virtxd has ended a QEMU itself, libvirt reports a crash until
   * the next start. While a storage hangs, it may not notice at all that a QEMU is gone.
   */
  correct<T extends StateReason>(uuid: string, told: T): T {
    const pidFile = this.#gone.get(uuid);
    if (pidFile !== undefined && told.state !== DomainState.shutoff && !findQemu(pidFile, uuid)) {
      told = { ...told, state: DomainState.shutoff, reason: ShutoffReason.crashed };
    } else this.#gone.delete(uuid);
    // HA restarts a crashed guest, but not a destroyed one.
    const isCrash = told.state === DomainState.shutoff && told.reason === ShutoffReason.crashed;
    return isCrash && this.#ended.has(uuid) ? { ...told, reason: ShutoffReason.destroyed } : told;
  }

  async #endQemu(qemu: Qemu, signal: AbortSignal): Promise<boolean> {
    const { patienceMs, log } = this.#o;
    try {
      return await endQemu(qemu, patienceMs, signal);
    } catch (error) {
      if (!signal.aborted) {
        logFailure(log, "warn", "cannot end a QEMU: does the unit of virtxd lack CAP_KILL?", error, {
          vm: qemu.uuid,
        });
      }
      throw error;
    }
  }
}

/** Whether a call failed because libvirt is away. */
function isCutOff(call: Promise<void>): Promise<boolean> {
  return call.then(() => false, isAway);
}
