// SPDX-License-Identifier: GPL-2.0-or-later
import type { FeatureHost } from "../../../daemon/feature.ts";
import { msg, safe } from "../../../model/message.ts";
import { logPeriodicFailure } from "../../../diagnostics/defect.ts";
import type { PoolForecast } from "../../../model/api.gen.ts";
import { HostState } from "../../../model/enums.ts";
import { DAY_MS, type HistoryRange, MINUTE_MS } from "../../../model/history.ts";
import { ceilSize } from "../../../model/sizes.ts";
import { settlesWithin } from "../../../std/timeout.ts";
import { forecastOf } from "../model/forecast.ts";
import type { Series } from "../model/history_file.ts";
import { CLUSTER_KEY } from "../model/subjects.ts";
import { Recorder } from "./recorder.ts";
import { clusterSample, type KnownPool, knownPools, usageSamples } from "./sources.ts";
import { HistoryStore } from "./store.ts";
import { sweepAll, type SweeperOptions, sweepVms } from "./sweeper.ts";

/** How often pools are forecast, and leftover files removed. */
const REVIEW_MS = 3_600_000;
/** A pool that will be full this soon is a problem. A second limit keeps that from flapping. */
const SOON_MS = 14 * DAY_MS;
const STILL_SOON_MS = 17 * DAY_MS;
/** How long the last write may hold up the daemon's exit. */
const EXIT_MS = 2_000;

/** Records this host's share of the history, and reads any. */
export class HistoryService {
  readonly #host: FeatureHost;
  readonly #recorder: Recorder;
  readonly #sweeper: SweeperOptions;
  /** The VMs that have left this host, and may have been deleted. */
  readonly #departed = new Set<string>();
  /** The pools that this host records. Their figures are looked up once a minute. */
  #pools: { readonly minute: number; readonly all: readonly KnownPool[] } = { minute: 0, all: [] };
  /** The keys of the pools that it reports as filling up. */
  #filling: ReadonlySet<string> = new Set();
  #reviewedAt = -Infinity;

  constructor(host: FeatureHost) {
    const { context: { clock, log }, core: { tree, inventory, registry, storage } } = this.#host = host;
    const store = new HistoryStore(tree);
    this.#recorder = new Recorder({ store, clock, log });
    this.#sweeper = { store, recorder: this.#recorder, inventory, registry, trash: storage.trash, clock };
  }

  /** Whether a host can be asked for its history now. */
  isRecording(uuid: string): boolean {
    const { inventory, cluster, hostUuid } = this.#host.core;
    if (uuid === hostUuid) return true;
    const { cstate, conditions = [] } = inventory.host(uuid) ?? {};
    return cstate === HostState.active && conditions.length === 0 &&
      cluster.member(uuid)?.peer?.prototype === false;
  }

  /**
   * The host that records the cluster and the shared pools: the one with the lowest UUID. If hosts disagree
   * for a moment, two write the same slots, which does no harm.
   */
  get clusterRecorder(): string {
    let lowest = this.#host.core.hostUuid;
    for (const { uuid } of this.#host.core.inventory.hosts()) {
      if (uuid < lowest && this.isRecording(uuid)) lowest = uuid;
    }
    return lowest;
  }

  /** Undefined if this host has no such pool. */
  pool(id: string): KnownPool | undefined {
    return knownPools(this.#host.core).find((pool) => pool.id === id);
  }

  series(key: string, range: HistoryRange): Promise<Series> {
    return this.#recorder.series(key, range);
  }

  async forecast({ key }: KnownPool): Promise<PoolForecast | undefined> {
    return forecastOf(await this.series(key, "week"), this.#host.context.clock());
  }

  noteDeparture(vm: string): void {
    this.#departed.add(vm);
  }

  sample(): void {
    const { core, context: { clock, config } } = this.#host;
    const samples = usageSamples(core, config.sampleInterval);
    const isForAll = this.#recordsForAll;
    const minute = Math.floor(clock() / MINUTE_MS);
    if (minute !== this.#pools.minute || !this.#pools.all.every(({ values }) => values)) {
      this.#pools = { minute, all: knownPools(core).filter(({ isLocal }) => isLocal || isForAll) };
    }
    for (const { key, values } of this.#pools.all) if (values) samples.set(key, values);
    if (isForAll) samples.set(CLUSTER_KEY, clusterSample(core.inventory));
    this.#recorder.record(samples);
  }

  /** All that needs the storage. It touches nothing unless there is work. */
  async maintain(): Promise<void> {
    const { storage, unsure } = this.#host.core;
    const isReviewDue = performance.now() - this.#reviewedAt >= REVIEW_MS && this.#pools.minute > 0;
    if (!isReviewDue && this.#departed.size === 0 && this.#recorder.due().length === 0) return;
    if (await storage.refusal({ atGlance: true }) !== undefined) return;
    const departed = [...this.#departed];
    this.#departed.clear();
    await sweepVms(this.#sweeper, departed);
    await this.#recorder.flush();
    if (!isReviewDue) return;
    this.#reviewedAt = performance.now();
    await this.#reportFillingPools();
    if (this.#recordsForAll && unsure() === undefined) await sweepAll(this.#sweeper);
  }

  /** Writes the samples that are only in memory, unless the storage is away. */
  async close(): Promise<void> {
    const { core: { storage }, context: { log } } = this.#host;
    const flush = async (): Promise<void> => {
      if (await storage.refusal({ atGlance: true }) === undefined) await this.#recorder.flushAll();
    };
    await settlesWithin(
      EXIT_MS,
      flush().catch((error) => logPeriodicFailure(log, "cannot write the history", error)),
    );
  }

  /** A host that has not heard from the others would record a cluster without them. */
  get #recordsForAll(): boolean {
    const { cluster, hostUuid } = this.#host.core;
    return cluster.joined && cluster.staleSince === undefined && this.clusterRecorder === hostUuid;
  }

  async #reportFillingPools(): Promise<void> {
    const { health, clock } = this.#host.context;
    const filling = new Set<string>();
    for (const pool of this.#pools.all) {
      const { full = Infinity, growth = 0 } = await this.forecast(pool) ?? {};
      const leftMs = full - clock();
      if (leftMs > (this.#filling.has(pool.key) ? STILL_SOON_MS : SOON_MS)) continue;
      filling.add(pool.key);
      const days = Math.ceil(leftMs / DAY_MS);
      const pace = ceilSize(growth);
      health.report(causeOf(pool.key), {
        code: "pool_filling",
        subject: `pool:${pool.path}`,
        reason: msg`pool ${pool.path} will be full within ${
          safe(days > 1 ? `${days} days` : "a day")
        }: it grows by ${safe(pace)} a day`,
      });
    }
    for (const key of this.#filling.difference(filling)) health.clear(causeOf(key));
    this.#filling = filling;
  }
}

function causeOf(key: string): string {
  return `forecast of ${key}`;
}
