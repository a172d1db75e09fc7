// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import { mention, type Message, msg, safe } from "../model/message.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { DiskError } from "../libvirt/bindings/domain.ts";
import { inBackground } from "../std/background.ts";
import type { Clock } from "../std/clock.ts";
import { listed } from "../std/listed.ts";
import type { PauseTimes } from "./pause_times.ts";
import { contentsCommand, type PoolPlace } from "../model/storage/full_pool.ts";

/** The condition's name in {@link Health}. */
const CAUSE = "io errors";

/** The reason that is shown until libvirt has reported which disk has failed. */
const UNTOLD = "a disk is full, or cannot be read or written";

/** A guest that is paused again within this time has not got over its error, so `since` stays. */
const RELAPSE_MS = 30_000;

/** A guest that QEMU has paused because of an I/O error. */
export interface IoPause {
  readonly name: string;
  /** Which disk is full, or cannot be read or written, in words. */
  readonly why: string;
  /** When virtxd learned of it, UTC milliseconds. */
  readonly since: number;
  /** The disks that have failed, by path. Undefined until libvirt has told them. */
  readonly disks?: readonly DiskError[];
}

/** Dependencies of {@link IoErrors}. */
export interface IoErrorsOptions {
  readonly health: Health;
  /** The disks of a guest that have failed, by path. */
  readonly failed: (uuid: string) => Promise<readonly DiskError[]>;
  /** The pool of a disk, if it is a file in one. */
  readonly poolOf?: (path: string) => PoolPlace | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Reports guests that QEMU has paused because of an I/O error, until they are resumed or ended. */
export class IoErrors {
  readonly #o: IoErrorsOptions;
  readonly #paused = new Map<string, IoPause>();
  /** The pauses that have just ended, with the time of that (performance.now). */
  readonly #ended = new Map<string, { readonly since: number; readonly atMs: number }>();
  /** Paused guests whose failed disks have to be asked for again. */
  readonly #unexplained = new Set<string>();
  readonly #watchers = new Set<(uuid: string) => void>();
  #times: Pick<PauseTimes, "write"> | undefined;
  /** Resolves when all earlier changes are logged. This keeps the lines in order. */
  #logged: Promise<void> = Promise.resolve();
  #stored: Promise<void> = Promise.resolve();

  constructor(options: IoErrorsOptions) {
    this.#o = options;
  }

  /** The paused guests, by UUID. */
  get pauses(): ReadonlyMap<string, IoPause> {
    return this.#paused;
  }

  /** Calls back when a guest is paused, until disposed. */
  watch(paused: (uuid: string) => void): Disposable {
    this.#watchers.add(paused);
    return { [Symbol.dispose]: () => void this.#watchers.delete(paused) };
  }

  /** Learns from an earlier process since when the guests are paused, and tells the next one. */
  async remember(times: Pick<PauseTimes, "read" | "write">): Promise<void> {
    const earlier = await times.read();
    for (const [uuid, pause] of this.#paused) {
      this.#paused.set(uuid, { ...pause, since: earlier.get(uuid) ?? pause.since });
    }
    this.#times = times;
    if (earlier.size + this.#paused.size > 0) this.#store();
  }

  /** Updates the report with the state of a VM. */
  note(uuid: string, name: string, paused: boolean): void {
    const known = this.#paused.get(uuid);
    // libvirt may not have answered, as long as the storage hung.
    if (paused && known && this.#unexplained.delete(uuid)) inBackground(this.#explain(uuid, known));
    if (paused === (known !== undefined)) return;
    const atMs = performance.now();
    for (const [other, ended] of this.#ended) if (atMs - ended.atMs > RELAPSE_MS) this.#ended.delete(other);
    if (known === undefined) {
      const pause = { name, why: UNTOLD, since: this.#ended.get(uuid)?.since ?? this.#o.clock() };
      this.#paused.set(uuid, pause);
      const explained = this.#explain(uuid, pause);
      this.#log(async () => {
        const why = await explained;
        const message = "a guest is paused: a disk cannot be read or written, or is full";
        this.#o.log.error(message, { vm: uuid, name, why });
      });
      for (const watcher of this.#watchers) watcher(uuid);
    } else {
      this.#paused.delete(uuid);
      this.#unexplained.delete(uuid);
      this.#ended.set(uuid, { since: known.since, atMs });
      this.#log(() => this.#o.log.info("a guest is no longer paused by an I/O error", { vm: uuid, name }));
    }
    this.#report();
    this.#store();
  }

  /** To be called when a guest starts. A pause of this run is a new one. */
  forget(uuid: string): void {
    this.#ended.delete(uuid);
  }

  #store(): void {
    const times = () => new Map(Array.from(this.#paused, ([uuid, { since }]) => [uuid, since]));
    this.#stored = this.#stored.then(() => this.#times?.write(times()));
    inBackground(this.#stored);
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
      const now = this.#paused.get(uuid);
      if (now !== undefined) this.#paused.set(uuid, { ...now, why, disks: errors });
      this.#report();
      return why;
    } catch (error) {
      logFailure(log, "debug", "cannot learn which disk has failed", error, { vm: uuid });
      return pause.why;
    } finally {
      if (this.#paused.get(uuid)?.why === UNTOLD) this.#unexplained.add(uuid);
    }
  }

  /** The problem is the host's, so its remedy has to name the pool that is full, or else a VM. */
  #remedy(): Message {
    const pauses = [...this.#paused];
    const full = pauses.flatMap(([, { disks = [] }]) => disks).find(({ isFull }) => isFull)?.disk;
    const pool = full === undefined ? undefined : this.#o.poolOf?.(full);
    if (pool) {
      return msg`Free space in pool ${pool.path}; see ${contentsCommand(pool)} for what takes the most space`;
    }
    const [uuid = "", { name = "" } = {}] = pauses[0] ?? [];
    return msg`Repair the storage or free space on it; see [virtx vm get ${mention.vm(name, uuid)}]`;
  }

  #report(): void {
    const { health } = this.#o;
    const all = Array.from(this.#paused.values(), ({ name }) => `"${name}"`);
    if (all.length === 0) return void health.clear(CAUSE);
    const which = msg`${safe(all.length === 1 ? "VM" : "VMs")} ${listed(all)}`;
    const reason = msg`${which} paused by an I/O error: check the storage`;
    const causes = Array.from(
      this.#paused,
      ([key, { name }]) => ({ key, reason: msg`VM "${name}" is paused by an I/O error` }),
    );
    health.report(CAUSE, { code: "vm_io_error", reason, causes, remedy: this.#remedy() });
  }
}
