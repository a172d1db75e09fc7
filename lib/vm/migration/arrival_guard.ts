// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { JobOperation, LifecycleEvent } from "../../libvirt/bindings/constants.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import type { MigrationRecord, MigrationRecords } from "../../registry/migration_record.ts";
import { inBackground } from "../../std/background.ts";
import { delay } from "../../std/delay.ts";
import { Pending } from "../../std/pending.ts";
import type { MigrationPeers } from "../interfaces/migration_peers.ts";
import { presenceOf } from "./domain_status.ts";
import { isLimitedByRekeying, type Rekeying, REKEYING_AHEAD } from "./rekeying.ts";

/** Dependencies of {@link ArrivalGuard}. */
export interface ArrivalGuardOptions {
  readonly hypervisor: Pick<Hypervisor, "migrations" | "remotes" | "state">;
  readonly monitor: Pick<HostMonitor, "uuid" | "domains" | "onEvent" | "onSample">;
  readonly migrations: Pick<MigrationRecords, "leadingTo" | "leaving">;
  readonly peers: Pick<MigrationPeers, "address">;
  readonly rekeying: Rekeying;
  readonly log: Logger;
}

/** virDomainEventStartedDetailType */
const STARTED_BY_MIGRATION = 1;
/** The shortest and the longest time between two looks at the source. */
const LOOK_MIN_MS = 500;
const LOOK_MAX_MS = 10_000;
/** 4 GiB/s, which is more than one thread encrypts. */
const FASTEST_BYTES_PER_MS = 2 ** 32 / 1_000;

/**
 * Aborts migrations to this host before new TLS keys could crash their guest (see rekeying.ts). The source's
 * virtxd normally keeps them short of that, but it may be down. So the source's
 * libvirt is asked, which refuses to abort once post-copy has begun.
 */
export class ArrivalGuard implements AsyncDisposable {
  readonly #o: ArrivalGuardOptions;
  readonly #watched = new Set<string>();
  readonly #work = new Pending();
  readonly #stopped = new AbortController();
  #listeners = new DisposableStack();

  constructor(options: ArrivalGuardOptions) {
    this.#o = options;
  }

  /** Watches the guests that are arriving, and those to come. */
  start(): void {
    const { monitor } = this.#o;
    this.#listeners.dispose(); // recovery may be repeated
    this.#listeners = new DisposableStack();
    const watchAll = () => {
      for (const { uuid, arriving } of monitor.domains()) if (arriving) this.#watch(uuid);
    };
    this.#listeners.use(monitor.onEvent((event) => {
      const hasStarted = event.kind === "lifecycle" && event.event === LifecycleEvent.started;
      if (hasStarted && event.detail === STARTED_BY_MIGRATION) this.#watch(event.uuid);
    }));
    this.#listeners.use(monitor.onSample(watchAll)); // events are lost while libvirt is away
    watchAll();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#listeners.dispose();
    this.#stopped.abort();
    await this.#work.settled();
  }

  #watch(vm: string): void {
    if (this.#watched.has(vm) || !this.#o.hypervisor.migrations.areEncrypted) return;
    this.#watched.add(vm);
    const guarding = this.#guard(vm)
      .catch((error) => logFailure(this.#o.log, "debug", "cannot watch an arriving VM now", error, { vm }))
      .finally(() => this.#watched.delete(vm));
    inBackground(this.#work.add(guarding));
  }

  async #guard(vm: string): Promise<void> {
    const { hypervisor, migrations, monitor, log } = this.#o;
    const records = await migrations.leadingTo(monitor.uuid, vm);
    // An older one is of a migration that has failed.
    const [record] = records.toSorted((a, b) => b.startedAt - a.startedAt);
    if (record === undefined || !isLimitedByRekeying(record)) return;
    while (!this.#stopped.signal.aborted) {
      const { state, reason } = await hypervisor.state(vm);
      if (presenceOf(state, reason, false) !== "incoming") return;
      const headroomBytes = await this.#look(record).catch((error) => {
        logFailure(log, "debug", "cannot ask the source of an arriving VM", error, { vm });
        return 0;
      });
      const pauseMs = Math.min(LOOK_MAX_MS, Math.max(LOOK_MIN_MS, headroomBytes / FASTEST_BYTES_PER_MS));
      await delay(pauseMs, this.#stopped.signal).catch(() => {}); // virtxd ends
      // The next migration of the VM may have begun meanwhile, with other options.
      const current = await migrations.leaving(record.source, vm);
      if (current?.startedAt !== record.startedAt) return await this.#guard(vm);
    }
  }

  /** Aborts the migration if it is time, and returns how many more bytes it may send. */
  async #look({ vm, source, options }: MigrationRecord): Promise<number> {
    const { hypervisor, peers, rekeying, log } = this.#o;
    const address = peers.address(source);
    if (address === undefined) return 0;
    return await hypervisor.remotes.ask(address, async (libvirt) => {
      const job = await libvirt.job(vm);
      if (job?.operation !== JobOperation.migrationOut || !job.memoryTotal) return 0;
      const { abortBytes } = rekeying.headroom(options, job);
      if (abortBytes > 0) return abortBytes;
      log.warn("aborting the migration of an arriving VM", { vm, source, reason: REKEYING_AHEAD });
      await libvirt.abortJob(vm);
      return 0;
    });
  }
}
