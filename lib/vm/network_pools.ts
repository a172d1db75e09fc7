// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect } from "../diagnostics/defect.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { Reconciler } from "../diagnostics/reconciler.ts";
import type { Mode } from "../model/dry_run.ts";
import { errorMessage, isAway, VirtxError } from "../model/error.ts";
import { deviceKey } from "../model/storage/lease_key.ts";
import { parsePoolKey, parsePoolUrl } from "../model/network_pool.ts";
import { isBelow } from "../model/paths.ts";
import {
  isFull,
  POOL_LOOK_MS,
  POOL_SILENT_MS,
  type PoolFault,
  type PoolFigures,
  poolId,
  type PoolWarning,
} from "../model/storage/pool.ts";
import { floorSize } from "../model/sizes.ts";
import { msg } from "../model/message.ts";
import { onStorage } from "../posix/storage_error.ts";
import type { DiskRecords } from "../registry/ownership.ts";
import { inBackground } from "../std/background.ts";
import type { Clock } from "../std/clock.ts";
import { regularly } from "../std/regularly.ts";
import { toMiB } from "../storage/drivers/driver.ts";
import type { Storage } from "../storage/host/storage.ts";
import type { StoredPool } from "../storage/network_pools.ts";
import type { PoolClients } from "./attach/pool_clients.ts";
import type { DiskOwners } from "./ownership/disk_owners.ts";
import { coded } from "../model/message_codes.ts";

/** How often the guests are compared with their records. */
const GUESTS_MS = 2_000;

export interface NetworkPoolServiceOptions {
  readonly storage: Pick<Storage, "disks" | "network" | "trash">;
  readonly poolClients: PoolClients;
  readonly owners: Pick<DiskOwners, "secure" | "release" | "users">;
  readonly diskRecords: DiskRecords;
  readonly health?: Health | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

interface Status {
  readonly figures?: Partial<PoolFigures>;
  readonly fault: PoolFault | undefined;
  readonly warnings: readonly PoolWarning[];
}

/** A network pool as this host sees it. */
export type NetworkPoolView = StoredPool & Status;

/** Watches the network pools, and does what administrators ask. A host without any polls nothing. */
export class NetworkPoolService implements Disposable {
  readonly #o: NetworkPoolServiceOptions;
  readonly #held = new DisposableStack();
  readonly #watch: Reconciler<StoredPool & { readonly name: string }, Status>;
  /** One for each pool, so that a pool that hangs delays no other. */
  readonly #jobs = new Map<string, Disposable>();

  constructor(options: NetworkPoolServiceOptions) {
    this.#o = options;
    this.#watch = this.#held.use(
      new Reconciler<StoredPool & { readonly name: string }, Status>({
        ...options,
        called: "a pool",
        isLazy: true,
        times: { lookMs: POOL_LOOK_MS, silentMs: POOL_SILENT_MS },
        read: () =>
          Promise.resolve(options.storage.network.all.map((pool) => ({ ...pool, name: pool.path }))),
        identity: ({ path, revision }) => `pool ${path} ${revision}`,
        reconcile: ({ path }) => this.#measure(path),
        silent: { fault: { health: "silent", reason: "its servers have not answered yet" }, warnings: [] },
        problem: ({ path }, { fault, warnings }) =>
          fault ? `pool ${path} cannot be used: ${fault.reason}` : warnings[0]?.message,
        listedAs: ({ path }, { fault, warnings }) => ({
          subject: `pool:${path}`,
          code: fault ? "pool_unavailable" : warnings[0]?.code === "full" ? "pool_full" : "pool_degraded",
        }),
      }),
    );
    this.#held.use(options.storage.network.watch(() => inBackground(this.start())));
  }

  [Symbol.dispose](): void {
    this.#held.dispose();
    for (const job of this.#jobs.values()) job[Symbol.dispose]();
  }

  /** Follows the pools that exist now. */
  async start(): Promise<void> {
    if (this.#held.disposed) return;
    const { paths } = this;
    for (const [path, job] of this.#jobs) {
      if (!paths.includes(path) && this.#jobs.delete(path)) job[Symbol.dispose]();
    }
    for (const path of paths) {
      this.#jobs.getOrInsertComputed(
        path,
        () => regularly(GUESTS_MS, () => this.#o.poolClients.look(path)),
      );
    }
    await this.#watch.start();
    if (paths.length > 0) inBackground(this.#watch.statuses());
  }

  get paths(): readonly string[] {
    return this.#o.storage.network.all.map(({ path }) => path);
  }

  /** Waits up to 1.5 s for the pools, and then tells the last that is known. */
  async list(): Promise<readonly NetworkPoolView[]> {
    await this.#watch.statuses();
    return this.known;
  }

  get known(): readonly NetworkPoolView[] {
    return this.#watch.known.map(({ spec, status }) => ({ ...spec, ...status }));
  }

  /** Adds a pool, or replaces its login. @returns a warning */
  async add(url: string, keyring: string, by: string, mode?: Mode): Promise<string | undefined> {
    const { disks, network } = this.#o.storage, pool = parsePoolUrl(url), key = parsePoolKey(keyring);
    return await onStorage(msg`Cannot add pool ${pool.path}`, async () => {
      await network.keys.refresh();
      const id = await (await disks.native(pool.path)).probe(pool, key);
      if (network.all.some((known) => known.path === pool.path && known.id !== id)) {
        throw new VirtxError(
          "duplicate",
          coded("place_taken", msg`a pool of another storage has that name; forget it first`),
        );
      }
      return await network.keys.set({ ...pool, id }, key, by, mode);
    });
  }

  /** Deletes the login of a pool. Its volumes stay. */
  async forget(path: string, force: boolean, mode?: Mode): Promise<void> {
    const { network, trash } = this.#o.storage;
    await onStorage(msg`Cannot forget pool ${path}`, async () => {
      if (
        !force && (await trash.list()).some(({ files }) => files.some((file) => isBelow(file.path, path)))
      ) {
        throw new VirtxError(
          "conflict",
          msg`the trash has disks there; run [virtx trash empty], or force it`,
        );
      }
      await network.keys.delete(path, mode);
    });
  }

  /** The volumes of a pool with their sizes in MiB, and their recorded VMs. */
  async volumes(pool: string): Promise<{ name: string; size: number; vm: string | undefined }[]> {
    const { storage, diskRecords } = this.#o;
    return await onStorage(
      msg`Cannot list pool ${pool}`,
      async () =>
        await Array.fromAsync(
          await (await storage.disks.native(pool)).volumes(pool),
          async ({ name, bytes }) => ({
            name,
            size: toMiB(bytes),
            vm: (await diskRecords.read(deviceKey(`${pool}/${name}`)))?.value?.vm,
          }),
        ),
    );
  }

  /** Permanently deletes a volume that no VM has. */
  async deleteVolume(pool: string, name: string, { isDryRun }: Mode = {}): Promise<void> {
    const { storage: { disks }, owners, log } = this.#o, path = `${pool}/${name}`, id = poolId(pool);
    await onStorage(msg`Cannot delete volume "${path}"`, async () => {
      await using held = new AsyncDisposableStack();
      if (!isDryRun) held.defer(() => owners.release(id, [path]));
      const user = (await (isDryRun ? owners.users([path], "", "any") : owners.secure(id, [path]))).get(path);
      if (user !== undefined) throw new VirtxError("disk_in_use", msg`it belongs to ${user}`);
      const mark = await disks.mark(path), { trash: bin } = await disks.native(path);
      if (mark === undefined) throw new VirtxError("not_found", msg`it does not exist`);
      if (isDryRun) return;
      await bin.put({ path, mark });
      await bin.purge({ path, mark });
      log.info("volume deleted", { path });
    });
  }

  async #measure(path: string): Promise<Status> {
    const { storage, poolClients, clock } = this.#o, began = performance.now();
    try {
      const { space, trouble } = await (await storage.disks.native(path)).report(path);
      const figures = { ...space, latency: Math.round(performance.now() - began), ts: clock() };
      const warnings: PoolWarning[] = [];
      if (space && isFull(space)) {
        warnings.push({
          code: "full",
          message: `pool ${path} is full: ${floorSize(space.free)} are free, and guests wait when they write`,
        });
      }
      if (trouble) warnings.push({ code: "degraded", message: `pool ${path}: ${trouble}` });
      await poolClients.reportEvictions(path);
      return { figures, fault: undefined, warnings };
    } catch (error) {
      if (isDefect(error)) throw error;
      return {
        fault: { health: isAway(error) ? "silent" : "unusable", reason: errorMessage(error) },
        warnings: [],
      };
    }
  }
}
