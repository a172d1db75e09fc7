// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { DiskError } from "../libvirt/domain.ts";
import { inBackground } from "../std/background.ts";
import type { Clock } from "../std/clock.ts";
import { listed } from "../std/listed.ts";

/** The condition's name in {@link Health}. */
const CAUSE = "io errors";

/** The reason that is shown until libvirt has reported which disk has failed. */
const UNTOLD = "a disk is full, or cannot be read or written";

/** A guest that QEMU has paused because of an I/O error. */
export interface IoPause {
  readonly name: string;
  /** Which disk is full, or cannot be read or written, in words. */
  readonly why: string;
  /** When virtxd learned of it, UTC milliseconds. */
  readonly since: number;
}

/** Dependencies of {@link IoErrors}. */
export interface IoErrorsOptions {
  readonly health: Health;
  /** The disks of a guest that have failed, by path. */
  readonly failed: (uuid: string) => Promise<readonly DiskError[]>;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Reports guests that QEMU has paused because of an I/O error, until they are resumed or ended. */
export class IoErrors {
  readonly #o: IoErrorsOptions;
  readonly #paused = new Map<string, IoPause>();
  /** Resolves when all earlier changes are logged. This keeps the lines in order. */
  #logged: Promise<void> = Promise.resolve();

  constructor(options: IoErrorsOptions) {
    this.#o = options;
  }

  /** The paused guests, by UUID. */
  get pauses(): ReadonlyMap<string, IoPause> {
    return this.#paused;
  }

  /** Updates the report with the state of a VM. */
  note(uuid: string, name: string, paused: boolean): void {
    if (paused === this.#paused.has(uuid)) return;
    if (paused) {
      const pause = { name, why: UNTOLD, since: this.#o.clock() };
      this.#paused.set(uuid, pause);
      const explained = this.#explain(uuid, pause);
      this.#log(async () => {
        const why = await explained;
        const message = "a guest is paused: a disk cannot be read or written, or is full";
        this.#o.log.error(message, { vm: uuid, name, why });
      });
    } else {
      this.#paused.delete(uuid);
      this.#log(() => {
        this.#o.log.info("a guest that was paused by an I/O error runs again, or is gone", {
          vm: uuid,
          name,
        });
      });
    }
    this.#report();
  }

  #log(write: () => void | Promise<void>): void {
    this.#logged = this.#logged.then(write);
    inBackground(this.#logged);
  }

  /** Asks which disk has failed, and returns the reason. */
  async #explain(uuid: string, pause: IoPause): Promise<string> {
    const { failed, log } = this.#o;
    try {
      const errors = await failed(uuid);
      if (errors.length === 0) return pause.why;
      const why = errors.map(({ disk, isFull }) =>
        isFull ? `no space is left for ${disk}` : `${disk} cannot be read or written`
      ).join("; ");
      if (this.#paused.get(uuid) === pause) this.#paused.set(uuid, { ...pause, why });
      return why;
    } catch (error) {
      logFailure(log, "debug", "cannot learn which disk has failed", error, { vm: uuid });
      return pause.why;
    }
  }

  #report(): void {
    const { health } = this.#o;
    const all = Array.from(this.#paused.values(), ({ name }) => `"${name}"`);
    if (all.length === 0) return void health.clear(CAUSE);
    const which = `${all.length === 1 ? "VM" : "VMs"} ${listed(all)}`;
    const reason = `${which} paused by an I/O error: see to the storage, then resume`;
    health.report(CAUSE, { reason, blocking: false });
  }
}
