// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { chainsIn } from "../../domain_xml/copies/snapshots.ts";
import { showDomain } from "../../domain_xml/show.ts";
import type { IoPause } from "../../host/io_errors.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { errorMessage, isInvalid } from "../../model/error.ts";
import { isBelow } from "../../model/paths.ts";
import type { PoolView } from "../../model/storage/pool.ts";
import { isSnapshotFile } from "../../model/storage/snapshot.ts";
import { floorSize } from "../../model/sizes.ts";
import { Job } from "../../std/regularly.ts";
import type { Timers } from "../../std/timers.ts";
import type { Disks } from "../../storage/disks.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { ruleFor } from "./io_pause_rule.ts";

/** How often the storage of a paused guest is looked at. It is also the first pause between attempts. */
const LOOK_MS = 5_000;
/** The longest pause between attempts. A guest that has run this long begins with the shortest one again. */
const RETRY_MAX_MS = 300_000;
/** QEMU may not report an error that comes sooner after the last one (`qemu_io_error_event`). */
const AFTER_ERROR_MS = 3_000;
/** With less than this, a guest whose disk was full would be paused again at once. */
const ROOM_MIB = 32;
/** Longer than the time between two looks at a pool. */
const FIGURES_MS = 60_000;

/** Dependencies of {@link IoRecovery}. */
export interface IoRecoveryOptions {
  readonly monitor: Pick<HostMonitor, "ioPauses" | "onIoPause" | "domain">;
  readonly storage: Pick<Storage, "refusal"> & { readonly disks: Pick<Disks, "measure"> };
  readonly pools: { list(): readonly PoolView[] };
  /** Carries out the guest's rule. See Guests.recover. */
  readonly recover: (vm: string, rule: "resume" | "kill") => Promise<void>;
  readonly timers: Timers;
  readonly log: Logger;
}

interface Followed {
  /** How often the rule was tried since the guest last ran for long. */
  attempts: number;
  /** The earliest time for the next attempt, and when the guest was last seen paused. By `timers`. */
  notBefore: number;
  seenAt: number;
  /** What the log has last told that it waits for. */
  awaited?: string | undefined;
  readonly job: Job;
}

/**
 * Ends the pauses that I/O errors have caused, by the rule of each VM. It waits until the storage looks in
 * order. Only QEMU can tell whether it is, by repeating the request, so attempts get rarer while they fail.
 * Nothing runs while no guest is paused, and a disk that hangs holds up only its own VM.
 */
export class IoRecovery implements Disposable {
  readonly #o: IoRecoveryOptions;
  readonly #followed = new Map<string, Followed>();
  readonly #watch: Disposable;

  constructor(options: IoRecoveryOptions) {
    this.#o = options;
    this.#watch = options.monitor.onIoPause((vm) => this.#follow(vm));
    for (const vm of options.monitor.ioPauses.keys()) this.#follow(vm);
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
    for (const { job } of this.#followed.values()) job[Symbol.dispose]();
    this.#followed.clear();
  }

  #follow(vm: string): void {
    const { timers } = this.#o;
    const known = this.#followed.get(vm);
    if (known) {
      known.notBefore = Math.max(known.notBefore, timers.now() + AFTER_ERROR_MS);
      return;
    }
    const job = new Job(() => this.#look(vm, followed), { timers, pauseMs: () => LOOK_MS }).runIn(LOOK_MS);
    const followed: Followed = { job, attempts: 0, notBefore: 0, seenAt: timers.now() };
    this.#followed.set(vm, followed);
  }

  async #look(vm: string, followed: Followed): Promise<void> {
    const { monitor, recover, timers, log } = this.#o;
    const pause = monitor.ioPauses.get(vm);
    if (pause === undefined) {
      if (timers.now() - followed.seenAt <= RETRY_MAX_MS) return;
      this.#followed.delete(vm);
      return followed.job[Symbol.dispose]();
    }
    followed.seenAt = timers.now();
    const xml = monitor.domain(vm)?.xml;
    if (xml === undefined || timers.now() < followed.notBefore) return;
    const rule = ruleFor(showDomain(vm, xml), pause);
    if (rule === "leave") return;
    const fields = { vm, name: pause.name, rule };
    const awaited = await this.#obstacle(pause, xml);
    // Its figures change all the time.
    const kind = awaited?.replaceAll(/\d+/g, "");
    if (awaited !== undefined && kind !== followed.awaited) {
      log.info("a paused guest waits for its storage", { ...fields, reason: awaited });
    }
    followed.awaited = kind;
    if (awaited !== undefined || this.#followed.get(vm) !== followed) return;
    const pauseMs = Math.min(LOOK_MS * 2 ** ++followed.attempts, RETRY_MAX_MS);
    try {
      await recover(vm, rule);
      log.info(
        `a guest that an I/O error had paused was ${rule === "kill" ? "powered off" : "resumed"}`,
        fields,
      );
    } catch (error) {
      logFailure(log, "warn", "cannot end the pause of a guest yet", error, {
        ...fields,
        retryS: pauseMs / 1_000,
      });
    }
    followed.notBefore = timers.now() + pauseMs;
  }

  /** Why the storage is not in order yet, or undefined if it seems to be. */
  async #obstacle({ disks = [], since }: IoPause, xml: string): Promise<string | undefined> {
    const { storage, pools } = this.#o;
    try {
      // The shared storage also tells whether the VM is still this host's.
      const refusal = await storage.refusal();
      if (refusal !== undefined) return refusal.message;
      const deepestFirst = pools.list().toSorted((a, b) => b.path.length - a.path.length);
      for (const { disk, isFull } of disks) {
        // An overlay that was full has been merged since, and the file below may need no space.
        const isMerged = isSnapshotFile(disk) && ![...chainsIn(xml).values()].flat().includes(disk);
        if (isFull && isMerged) continue;
        const pool = deepestFirst.find(({ path }) => isBelow(disk, path));
        if (pool?.fault) return pool.fault.reason;
        if (pool && isFull) {
          const { free = 0, ts = 0 } = pool.figures ?? {};
          // If they are much older, the clock was set back: a pool that is silent has a fault.
          if (ts < since && since - ts < FIGURES_MS) {
            return `${pool.path} has not reported its free space since`;
          }
          if (free < ROOM_MIB) return `${pool.path} has ${floorSize(free)} free, less than ${ROOM_MIB} MiB`;
        }
        await storage.disks.measure(disk).catch((error) => {
          // virtxd does not look at every disk that other tools have given to a VM.
          if (!isInvalid(error)) throw error;
        });
      }
      return undefined;
    } catch (error) {
      return errorMessage(error);
    }
  }
}
