// SPDX-License-Identifier: GPL-2.0-or-later
import { isDefect, logPeriodicFailure } from "../diagnostics/defect.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { errorMessage, isAway } from "../model/error.ts";
import { IMAGES_ROOT, isBelow, SHARED_ROOT } from "../model/paths.ts";
import { failedCheckText } from "./check_failures.ts";
import {
  type HostFailure,
  isFull,
  POOL_LOOK_MS,
  POOL_SILENT_MS,
  type PoolEncryption,
  type PoolFault,
  type PoolFigures,
  type PoolView,
  type PoolWarning,
} from "../model/storage/pool.ts";
import { floorSize } from "../model/sizes.ts";
import { mention, msg } from "../model/message.ts";
import type { Libc } from "../posix/libc.ts";
import {
  isForSeveralHosts,
  isNfs,
  type Mount,
  MOUNT_STATS_FILE,
  mountOf,
  MOUNTS_FILE,
  mountsParser,
  nfsLeaseSeconds,
} from "../posix/mounts.ts";
import type { Tree } from "../posix/tree.ts";
import { inBackground } from "../std/background.ts";
import type { Clock } from "../std/clock.ts";
import { regularly } from "../std/regularly.ts";
import { SingleFlight } from "../std/single_flight.ts";
import { leaseTimingFlaw, mountFlaws } from "./mount_flaws.ts";
import { leaseWarnings, nfsClientName } from "./nfs_client.ts";
import type { Pools } from "./pools.ts";
import type { WriteProbes } from "./write_probes.ts";
import { settlesWithin } from "../std/timeout.ts";
import { lacksInodes } from "../posix/structs.ts";
import { fullPoolRemedy, type PoolPlace } from "../model/storage/full_pool.ts";

/** A pool counts as slow once each answer has taken this long, for eight times as long. */
const SLOW_MS = 1_000;
const SLOW_TIMES = 8;
/** A volume can move to other devices while it is mounted. */
const ENCRYPTION_MS = 600_000;
/** corosync can reload its timeouts, and they grow with each node. */
const GFS2_STALL_MS = 600_000;
/** Each host reads the whole trash for a full pool, so it does that seldom. */
const TRASH_MS = 120_000;
/** Every second look writes to a pool. With the time that the write gets, a stall is reported within 50 s. */
const WRITE_EVERY_MS = 1.5 * POOL_LOOK_MS;
const WRITE_STALL_MS = 25_000;
/** How long a caller waits to learn whether a pool that has refused writes is mended. */
const REWRITE_MS = 2_000;
const MIB = 1 << 20;

/** Dependencies of {@link PoolWatch}. */
export interface PoolWatchOptions {
  readonly libc: Pick<Libc, "readKernelFile" | "findKernelFile">;
  /** The shared storage, /vms. */
  readonly tree: Tree;
  readonly pools: Pick<
    Pools,
    "mounted" | "intruderAt" | "recorded" | "failures" | "isBackupsOnly" | "assignedHost"
  >;
  readonly writeProbes?: Pick<WriteProbes, "probe" | "stateOf" | "detach">;
  readonly encryptionOf?: (mount: Mount) => Promise<PoolEncryption>;
  /** Why the storage at /vms itself cannot be used. */
  readonly fault: () => PoolFault | undefined;
  /** sanlock's io_timeout, if this host uses leases. */
  readonly leaseTimeoutS?: () => number | undefined;
  /** How long GFS2 stalls with this host's settings. Undefined if they cannot be read. */
  readonly gfs2StallS?: () => Promise<number | undefined>;
  /** How many MiB emptying the trash would free in a pool. It is only asked about a full one. */
  readonly trashedMiB?: (pool: string) => Promise<number>;
  /** This host, if there are others whose local pools a remedy could be taken to mean. */
  readonly hostAmongOthers?: () => PoolPlace["host"];
  readonly clock: Clock;
  readonly health: Health;
  readonly log: Logger;
  /** Replaces {@link POOL_SILENT_MS}, for tests. */
  readonly silentMs?: number;
  /** Replaces {@link SLOW_MS}, for tests. */
  readonly slowMs?: number;
}

interface Pool {
  /** The last known mount, or undefined if it is only known from its record. */
  mount: Mount | undefined;
  isMounted: boolean;
  figures: PoolFigures | undefined;
  isReadOnly: boolean;
  /** How many inodes are free, if they are running out. */
  lastInodes?: number | undefined;
  /** Its share of the trash while it is full, with the time (performance.now) and its free space then. */
  trash?: { readonly sizeMiB: number; readonly at: number; readonly freeMiB: number } | undefined;
  /** What the last look has found wrong. */
  fault: PoolFault | undefined;
  /** What checks have proved against it, as last read. */
  failures: readonly HostFailure[];
  isBackupsOnly?: boolean;
  assignedHost?: string | undefined;
  /** With the ID of the mount that it was found for, and when (performance.now). */
  encryption?: { readonly kind: PoolEncryption; readonly mount: string; readonly at: number };
  /** Reads these. That is apart from the measurement, so that a slow /vms does not count against the pool. */
  readonly reloads: SingleFlight<void>;
  /** Measures it. */
  readonly looks: SingleFlight<void>;
  /** When the first of the slow answers in a row was asked for. Undefined if the last one was quick. */
  slowSince: number | undefined;
  /** When the first look began that was not answered (performance.now). Undefined if all were. */
  askedAt: number | undefined;
}

/**
 * Looks at each pool of files every ten seconds, so that its state is known without asking it. A pool that
 * hangs delays neither the look at others nor anybody who wants to know its state.
 */
export class PoolWatch implements Disposable {
  readonly #o: PoolWatchOptions;
  /** By path. One that is not mounted any more stays until it is forgotten, or virtxd ends. */
  readonly #pools = new Map<string, Pool>();
  readonly #flaws = new Set<string>();
  readonly #looking: Disposable;
  readonly #mountsIn = mountsParser();
  #hasReadRecords = false;
  /** With the time at which it was read (performance.now). */
  #gfs2Stall: { readonly seconds: number; readonly at: number } | undefined;

  /** Begins at once. */
  constructor(options: PoolWatchOptions) {
    this.#o = options;
    const failed = (error: unknown) =>
      logPeriodicFailure(options.log, "cannot inspect the file pools", error);
    const look = () => inBackground(this.look().catch(failed));
    this.#looking = regularly(POOL_LOOK_MS, look);
    look();
  }

  [Symbol.dispose](): void {
    this.#looking[Symbol.dispose]();
    this.#o.writeProbes?.detach();
  }

  /** The pools of this host as last seen, by path. Asks no file system. */
  list(): readonly PoolView[] {
    const mounted = this.#o.pools.mounted();
    for (const [path, pool] of this.#pools) {
      if (path !== SHARED_ROOT && pool.mount !== undefined) pool.isMounted = mounted.has(path);
    }
    const stats = this.#o.libc.findKernelFile(MOUNT_STATS_FILE) ?? "";
    return [...this.#pools].sort().map(([path, pool]) => {
      const { mount, figures } = pool;
      const lease = mount && nfsLeaseSeconds(mount.path, stats);
      const fault = this.#faultOf(path, pool);
      return {
        path,
        kind: kindOf(mount),
        type: mount?.type ?? "",
        source: mount?.source ?? "",
        figures,
        fault,
        flaws: mount && pool.isMounted ? this.#flawsOf(path, mount) : [],
        lease,
        warnings: fault ? [] : [...this.#strainOf(path, pool), ...leaseWarnings(path, lease)],
        client: pool.isMounted && mount?.type === "nfs4" ? nfsClientName(this.#o.libc) : undefined,
        ...pool.isMounted && pool.failures.length > 0 && { failures: pool.failures },
        ...pool.isBackupsOnly && { isBackupsOnly: true },
        ...pool.assignedHost && { assignedHost: pool.assignedHost },
        ...pool.isMounted && pool.encryption && pool.encryption.mount === mount?.id &&
          { encryption: pool.encryption.kind },
      };
    });
  }

  /** Looks at all pools, except for those that have not answered the last look yet. */
  async look(): Promise<void> {
    this.#learnMounts();
    for (const [path, pool] of this.#pools) this.#probeWrites(path, pool);
    const ready = [...this.#pools.values()].filter(({ looks }) => looks.running === undefined);
    const unread = ready.filter(({ reloads }) => reloads.running === undefined);
    await Promise.all([
      ...ready.map(({ looks }) => looks.run()),
      ...unread.map(({ reloads }) => reloads.run()),
      this.#learnRecords(),
    ]);
  }

  /** Reads the failed checks of a pool now, because they have changed. */
  async reloadFailures(path: string): Promise<void> {
    const reloads = this.#pools.get(path)?.reloads;
    await reloads?.running; // it may have read them before the change
    await reloads?.run();
  }

  /** Looks at one pool now, and waits for no other. Undefined if this host does not know it. */
  async lookAt(path: string): Promise<PoolView | undefined> {
    this.#learnMounts();
    await this.#pools.get(path)?.looks.run();
    const { writeProbes } = this.#o;
    if (writeProbes?.stateOf(path).fault) await settlesWithin(REWRITE_MS, writeProbes.probe(path, 0).ended);
    return this.list().find((pool) => pool.path === path);
  }

  /** The pool that has this path or file, as a command has to name it. */
  placeOf(file: string): PoolPlace {
    const { pools, hostAmongOthers } = this.#o;
    const [path = SHARED_ROOT, mount] = [...pools.mounted()]
      .filter(([at]) => (file === at || isBelow(file, at)))
      .sort(([a], [b]) => b.length - a.length)[0] ?? [];
    return { path, host: mount && !isForSeveralHosts(mount) ? hostAmongOthers?.() : undefined };
  }

  /** Drops a pool from the list, unless it is mounted. */
  forget(path: string): void {
    this.#learnMounts();
    if (this.#pools.get(path)?.isMounted) return;
    this.#pools.delete(path);
    this.#o.health.clear(`check ${path}`);
  }

  #learnMounts(): void {
    const { libc, tree, pools } = this.#o;
    const all = this.#mountsIn(libc.readKernelFile(MOUNTS_FILE));
    const mounted = new Map(pools.mounted(all));
    const own = mountOf(`${tree.root}/ds`, all);
    if (own !== undefined) mounted.set(SHARED_ROOT, own);
    for (const [path, mount] of mounted) {
      const pool = this.#pools.get(path);
      if (pool !== undefined) pool.mount = mount;
      else this.#add(path, mount);
    }
    for (const [path, pool] of this.#pools) {
      pool.isMounted = mounted.has(path);
      if (!pool.isMounted) this.#reportStrain(path, pool);
    }
    this.#reportFlaws([...mounted].flatMap(([path, mount]) => this.#flawsOf(path, mount)));
  }

  #flawsOf(path: string, mount: Mount): readonly string[] {
    const timing = path === SHARED_ROOT &&
      leaseTimingFlaw(mount, this.#o.leaseTimeoutS?.(), this.#gfs2Stall?.seconds);
    return [...mountFlaws(mount), ...timing ? [timing] : []];
  }

  /** Without this, a pool that no host could mount after a power cut would be in no list. */
  async #learnRecords(): Promise<void> {
    if (this.#hasReadRecords || this.#o.fault() !== undefined) return;
    try {
      for (const path of await this.#o.pools.recorded()) {
        if (!this.#pools.has(path)) this.#add(path, undefined);
      }
      this.#hasReadRecords = true;
    } catch (error) {
      if (isDefect(error)) throw error; // the state of /vms tells what is wrong, and the next look tries again
    }
  }

  #add(path: string, mount: Mount | undefined): void {
    const pool: Pool = newPool(mount, {
      looks: new SingleFlight(async () => {
        await this.#measureUntilSure(path, pool);
        inBackground(this.#measureTrash(path, pool));
      }),
      reloads: new SingleFlight(async () => {
        await this.#findEncryption(pool);
        await this.#readFailures(path, pool);
        if (path === SHARED_ROOT && pool.mount?.type === "gfs2") await this.#readGfs2Stall();
      }),
    });
    this.#pools.set(path, pool);
  }

  async #findEncryption(pool: Pool): Promise<void> {
    const { mount, encryption: known } = pool;
    const { encryptionOf } = this.#o;
    const at = performance.now();
    if (!mount || !pool.isMounted || !encryptionOf) return;
    if (known?.mount === mount.id && at - known.at < ENCRYPTION_MS) return;
    pool.encryption = { kind: await encryptionOf(mount), mount: mount.id, at };
  }

  async #readGfs2Stall(): Promise<void> {
    const at = performance.now();
    if (this.#o.leaseTimeoutS?.() === undefined) return;
    if (this.#gfs2Stall && at - this.#gfs2Stall.at < GFS2_STALL_MS) return;
    const seconds = await this.#o.gfs2StallS?.();
    if (seconds !== undefined) this.#gfs2Stall = { seconds, at };
  }

  async #readFailures(path: string, pool: Pool): Promise<void> {
    const { pools, tree, health, log } = this.#o;
    // An empty mount point at /vms would have no records, and clear the problem.
    if (this.#o.fault() !== undefined || tree.files.refusal() !== undefined) return;
    try {
      pool.failures = pool.isMounted ? await pools.failures(path) : [];
      pool.isBackupsOnly = await pools.isBackupsOnly(path);
      pool.assignedHost = await pools.assignedHost(path);
    } catch (error) {
      if (isDefect(error)) throw error;
      return; // what was last read stands, and the pool's health reports the cause
    }
    const { failures } = pool;
    const cause = `check ${path}`;
    if (failures.length === 0 || !this.#pools.has(path)) return void health.clear(cause);
    const reason = failedCheckText(path, failures);
    const severity = failures.some(({ missesLocks }) => missesLocks) ? "critical" : "warning";
    const causes = failures.map((failure) => ({
      key: failure.host,
      reason: failedCheckText(path, [failure]),
    }));
    if (
      health.report(cause, { code: "pool_check_failed", subject: `pool:${path}`, severity, reason, causes })
    ) {
      log.warn("a pool has failed its check", { reason: String(reason) });
    }
  }

  /** A single slow answer may be the fault of this host, so the question is repeated at once. */
  async #measureUntilSure(path: string, pool: Pool): Promise<void> {
    for (let times = 1; times <= SLOW_TIMES; times++) {
      await this.#measure(path, pool);
      if (pool.slowSince === undefined || (times > 1 && this.#isSlow(pool))) break;
    }
    this.#reportStrain(path, pool);
  }

  async #measure(path: string, pool: Pool): Promise<void> {
    const { tree, pools, clock, slowMs = SLOW_MS } = this.#o;
    const { mount } = pool;
    if (!mount || !pool.isMounted || tree.files.refusal() !== undefined) return;
    const began = performance.now();
    pool.askedAt ??= began;
    let isSilent = false;
    let isSlow = false;
    try {
      const below = path === SHARED_ROOT ? "ds" : `ds${path.slice(IMAGES_ROOT.length)}`;
      const found = await tree.files.fileSystem(tree.at(below));
      if (found === undefined) {
        pool.fault = { health: "unusable", reason: `${path} does not report its state` };
        return;
      }
      pool.isReadOnly = found.readOnly;
      pool.lastInodes = lacksInodes(found) ? found.inodes?.free : undefined;
      pool.figures = {
        capacity: Math.floor(found.capacity / MIB),
        free: Math.floor(found.available / MIB),
        latency: Math.round(performance.now() - began),
        ts: clock(),
      };
      isSlow = pool.figures.latency >= slowMs;
      const isCommon = path !== SHARED_ROOT && isForSeveralHosts(mount);
      const intruder = isCommon ? await pools.intruderAt(path) : undefined;
      pool.fault = intruder === undefined ? undefined : { health: "other_storage", reason: intruder };
    } catch (error) {
      if (isDefect(error)) throw error;
      if (tree.files.refusal() !== undefined) return;
      isSilent = isAway(error); // it was given up
      if (!isSilent) pool.fault = { health: "unusable", reason: errorMessage(error) };
    } finally {
      pool.slowSince = isSlow ? pool.slowSince ?? began : undefined;
      if (!isSilent) pool.askedAt = undefined;
    }
  }

  /** The writes to /vms are watched by RemoteFiles, which refuses changes while one is unfinished. */
  #probeWrites(path: string, pool: Pool): void {
    const { writeProbes, tree } = this.#o;
    const isAnswering = pool.isMounted && pool.figures !== undefined && pool.askedAt === undefined;
    if (path === SHARED_ROOT || !isAnswering || tree.files.refusal() !== undefined) return;
    if (pool.fault !== undefined || pool.isReadOnly) return;
    writeProbes?.probe(path, WRITE_EVERY_MS);
  }

  /** Why a pool that answers reads takes no writes. */
  #writeFaultOf(path: string, pool: Pool): PoolFault | undefined {
    if (pool.isReadOnly) return { health: "read_only", reason: `${path} is mounted read-only` };
    if (path === SHARED_ROOT) return undefined;
    const { pendingMs = 0, fault } = this.#o.writeProbes?.stateOf(path) ?? {};
    if (pendingMs < WRITE_STALL_MS) return fault;
    const reason = `${path} takes no writes: one has been unfinished for ${Math.round(pendingMs / 1_000)} s`;
    return { health: "silent", reason };
  }

  /** A pool that has never taken writes may be meant for reading, like one of ISO images. */
  #lossOfWrites(path: string, pool: Pool): string | undefined {
    if (path === SHARED_ROOT || !pool.isMounted || this.#o.tree.files.refusal()) return undefined;
    const fault = this.#writeFaultOf(path, pool);
    const isIntended = fault?.health === "read_only" && !this.#o.writeProbes?.stateOf(path).wasWritable;
    return isIntended ? undefined : fault?.reason;
  }

  /** The trash is in /vms, so it is read apart from the measurement, whose time counts against the pool. */
  async #measureTrash(path: string, pool: Pool): Promise<void> {
    const { trashedMiB, log } = this.#o;
    const { figures, trash } = pool;
    if (!trashedMiB || !figures || !isFull(figures) || this.#faultOf(path, pool)) {
      pool.trash = undefined;
      return;
    }
    const at = performance.now();
    // Space that has become free may have been that of the trash.
    if (trash && at - trash.at < TRASH_MS && figures.free <= trash.freeMiB) return;
    pool.trash = { sizeMiB: 0, at, freeMiB: figures.free };
    const sizeMiB = await trashedMiB(path).catch((error) => {
      logPeriodicFailure(log, "cannot read the trash of a full pool", error);
      return 0;
    });
    if (pool.trash?.at !== at || this.#pools.get(path) !== pool) return;
    pool.trash = { ...pool.trash, sizeMiB };
    this.#reportStrain(path, pool);
  }

  #faultOf(path: string, pool: Pool): PoolFault | undefined {
    const { tree, fault, silentMs = POOL_SILENT_MS } = this.#o;
    if (!pool.isMounted) {
      return {
        health: "not_mounted",
        reason: `nothing is mounted at ${path}${pool.mount ? " any more" : ""}`,
      };
    }
    const hang = tree.files.refusal();
    if (hang !== undefined) return { health: "silent", reason: hang.message };
    const silence = pool.askedAt === undefined ? 0 : performance.now() - pool.askedAt;
    if (silence > silentMs) {
      return { health: "silent", reason: `${path} has not answered for ${Math.round(silence / 1_000)} s` };
    }
    const known = path === SHARED_ROOT ? fault() : undefined;
    if (known !== undefined) return known;
    if (pool.fault !== undefined) return pool.fault;
    if (pool.figures === undefined) return { health: "silent", reason: `${path} has not answered yet` };
    return this.#writeFaultOf(path, pool);
  }

  #isSlow({ slowSince }: Pool): boolean {
    return slowSince !== undefined &&
      performance.now() - slowSince >= SLOW_TIMES * (this.#o.slowMs ?? SLOW_MS);
  }

  /** Whether a pool that can be used is full or slow. */
  #strainOf(path: string, pool: Pool): readonly PoolWarning[] {
    if (pool.figures === undefined) return [];
    const { free, latency } = pool.figures;
    const full = msg`${mention.path(path)} is full: ${
      floorSize(free)
    } are free, and guests that need more are paused`;
    const noInodes =
      `${path} is out of inodes: ${pool.lastInodes} are free, and each new disk, snapshot and ` +
      "record needs one; delete files that you do not need";
    const slow = `${path} is slow: it takes ${(latency / 1_000).toFixed(1)} s to answer`;
    return [
      ...isFull(pool.figures) ? [{ code: "full", message: full.text } as const] : [],
      ...pool.lastInodes === undefined ? [] : [{ code: "full", message: noInodes } as const],
      ...this.#isSlow(pool) ? [{ code: "slow", message: slow } as const] : [],
    ];
  }

  /** Tells /readyz and the log of a pool that is full, slow, hung or broken. Others report /vms failing. */
  #reportStrain(path: string, pool: Pool): void {
    const { health, log, tree } = this.#o;
    const fault = this.#faultOf(path, pool);
    const hangs = pool.askedAt !== undefined && path !== SHARED_ROOT && tree.files.refusal() === undefined;
    const reason = fault === undefined
      ? this.#strainOf(path, pool).map(({ message }) => message).join("; ")
      : hangs && pool.isMounted
      ? msg`${mention.path(path)} does not answer`
      : fault === pool.fault && path !== SHARED_ROOT
      ? fault.reason
      : this.#lossOfWrites(path, pool) ?? "";
    const cause = `pool ${path}`;
    const code = fault
      ? "pool_unavailable"
      : pool.figures && isFull(pool.figures) || pool.lastInodes !== undefined
      ? "pool_full"
      : "pool_slow";
    const remedy = code === "pool_full" && pool.figures &&
      fullPoolRemedy(this.placeOf(path), pool.figures, pool.trash?.sizeMiB ?? 0);
    if (String(reason) === "") health.clear(cause);
    else if (health.report(cause, { code, subject: `pool:${path}`, ...remedy && { remedy }, reason })) {
      log.warn("a pool needs attention", { reason: String(reason) });
    }
  }

  /** Each flaw is a condition of its own, and logged once. */
  #reportFlaws(found: readonly string[]): void {
    const { health, log } = this.#o;
    for (const flaw of found) {
      this.#flaws.add(flaw);
      if (health.report(flaw, { code: "mount_unsafe", reason: flaw })) {
        log.warn("storage is mounted in a way that harms VMs; virtxd doctor shows what to type", { flaw });
      }
    }
    for (const flaw of this.#flaws) {
      if (found.includes(flaw)) continue;
      this.#flaws.delete(flaw);
      health.clear(flaw);
    }
  }
}

function kindOf(mount: Mount | undefined): PoolView["kind"] {
  if (mount === undefined) return "shared";
  return isNfs(mount) ? "nfs" : isForSeveralHosts(mount) ? "shared" : "local";
}

function newPool(mount: Mount | undefined, tasks: Pick<Pool, "looks" | "reloads">): Pool {
  return {
    mount,
    isMounted: mount !== undefined,
    figures: undefined,
    isReadOnly: false,
    fault: undefined,
    failures: [],
    ...tasks,
    slowSince: undefined,
    askedAt: undefined,
  };
}
