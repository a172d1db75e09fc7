// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mode } from "../model/dry_run.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import {
  deadAfterS,
  type DeathProof,
  failingAfterS,
  GUEST_LEASES_MAX,
  HOST_ID_MAX,
  type HostLease,
  type Lease,
  type LeaseHost,
  type LeaseMode,
  leasePath,
  mayHold,
} from "../model/lease.ts";
import { isUuid } from "../model/uuid.ts";
import { mention, type MessageLike, msg, safe } from "../model/message.ts";
import type { Tree } from "../posix/tree.ts";
import { delay } from "../std/delay.ts";
import { type FaultHook, noFault } from "../std/fault.ts";
import { settlesWithin } from "../std/timeout.ts";
import type { EngineHost, LeaseEngine } from "./engine.ts";
import { HeldLeases } from "./hold/held_leases.ts";
import type { Holds } from "./hold/holds.ts";
import { HostIds } from "./host_ids.ts";
import { HostSetup } from "./host_setup.ts";
import { isReleasedInBallot, lastOwnerId, recordedHolder } from "./leader_records.ts";
import { LockDirectory } from "./lock_directory.ts";
import { Lockspace, type LockspaceOptions, type Member } from "./lockspace.ts";

/** sanlock releases the leases of a process a moment after it has ended. So many looks wait for that. */
const RELEASE_LOOKS = 10, RELEASE_LOOK_MS = 200;
/** How long a look at sanlock may take before it is taken for a join. */
const LOOK_MS = 1_000;
/** How long to wait for a join. After a crash, sanlock first watches the host's old place for minutes. */
const JOIN_MS = 240_000;
/** The lease of {@link Leases.exclusively}. It guards no VM, so lists leave it out. */
const FENCE_KEY = "fencing";
/** How long the ids of hosts are remembered. An id never passes to another host. */
const IDS_MS = 10_000;

/** Dependencies of {@link Leases}. */
export interface LeasesOptions {
  /** The shared storage, /vms. */
  readonly tree: Tree;
  readonly hostUuid: string;
  /** The name of a host, for messages. */
  readonly hostName?: (uuid: string) => string;
  /** Without it, this host never uses leases, and only respects those of others. */
  readonly use?: Omit<LockspaceOptions, "hostUuid" | "directory" | "ids" | "setup"> & {
    readonly setup: HostSetup;
  };
  /** Gets the fault points of {@link LockDirectory} and {@link HostIds}. */
  readonly fault?: FaultHook | undefined;
}

/**
 * The leases of VMs and disks (on-disk-format.md; model/storage/lease_key.ts has their keys). libvirt takes
 * those of a guest for its QEMU. virtxd creates and removes them, tells who holds them, and takes them for
 * its own work. A host that is not in the lockspace takes none, but it does not touch what another host
 * holds.
 *
 * The messages of errors only give the reason: callers put what has failed in front of it.
 */
export class Leases implements Disposable {
  readonly #o: LeasesOptions;
  readonly #directory: LockDirectory;
  readonly #ids: HostIds;
  readonly #lockspace: Lockspace | undefined;
  readonly #heldLeases: HeldLeases | undefined;
  /** The leases that this process holds for a change of a VM: that VM, by their keys. */
  readonly #heldFor = new Map<string, string | undefined>();
  #knownIds: { readonly hosts: ReadonlyMap<number, string>; readonly at: number } | undefined;

  constructor(options: LeasesOptions) {
    const { tree, hostUuid, use, fault = noFault } = options;
    const setup = use?.setup ?? new HostSetup();
    this.#o = options;
    this.#directory = new LockDirectory({ tree, hostUuid, group: () => setup.group(), fault });
    this.#ids = new HostIds(tree, fault);
    this.#lockspace = use && new Lockspace({ ...use, hostUuid, directory: this.#directory, ids: this.#ids });
    this.#heldLeases = use?.holds && new HeldLeases({
      holds: use.holds,
      hostUuid,
      hostName: (uuid) => options.hostName?.(uuid) ?? uuid,
      timing: () => this.member?.timing,
      lastOwner: async (key) =>
        await this.#directory.has(key)
          ? await lastOwnerId(tree.files, this.#directory.fileOf(key).path)
          : undefined,
      hostsById: () => this.#ids.hosts(),
      isOff: async (id) => {
        const engine = this.#lockspace?.member?.engine;
        return (await engine?.hostLeases(this.#directory.lockspace, id, id))?.[0]?.proof !== undefined;
      },
    });
  }

  /** Undefined if leases are switched off. */
  get holds(): Holds | undefined {
    return this.mode === "off" ? undefined : this.#o.use?.holds;
  }

  /** See {@link HeldLeases.quietForS}. */
  get quietForS(): number {
    return this.#heldLeases?.quietForS ?? 0;
  }

  get mode(): LeaseMode {
    return this.#lockspace?.mode ?? "off";
  }

  /** This host's id and the cluster's timing. Undefined if it was not in the lockspace at the last look. */
  get member(): Omit<Member, "engine"> | undefined {
    return this.#lockspace?.member;
  }

  /** See {@link Lockspace.fault}. */
  get fault(): string | undefined {
    return this.#lockspace?.fault;
  }

  /** See {@link Lockspace.isOutside}. */
  get areLost(): boolean {
    return this.#lockspace?.isOutside ?? false;
  }

  /** See {@link Lockspace.secondsLeft}. */
  async secondsLeft(isStorageAway?: boolean): Promise<number | undefined> {
    return await this.#lockspace?.secondsLeft(isStorageAway);
  }

  /** See {@link Lockspace.start}. */
  async start(): Promise<void> {
    await this.#lockspace?.start();
    if (await this.areUsed()) await this.#o.use?.setup.libvirtHasRead(); // before somebody edits the file
  }

  [Symbol.dispose](): void {
    this.#lockspace?.[Symbol.dispose]();
  }

  /**
   * See {@link Lockspace.isUsed}. If this is true, a guest with shared disks starts under leases or not at
   * all.
   */
  async areUsed(): Promise<boolean> {
    return await this.#lockspace?.isUsed() ?? false;
  }

  /**
   * Makes sure that guests can start under leases now.
   * @param waiting is called each second while this host is joining; it may throw to end the wait
   * @throws VirtxError leases_unavailable
   */
  async requireReady(waiting?: () => void): Promise<void> {
    await this.#requireMember(waiting);
    if (this.fault !== undefined) throw this.#unready(this.fault);
  }

  /** Why a guest that arrives now might run without its leases. Undefined if it would get them. */
  async objection(): Promise<string | undefined> {
    const lockspace = this.#lockspace;
    if (lockspace === undefined || !await lockspace.isUsed()) return this.#whyUnused;
    await settlesWithin(LOOK_MS, lockspace.look());
    if (lockspace.fault !== undefined) return lockspace.fault;
    if (lockspace.member === undefined) return "sanlock does not answer";
    if (await this.#o.use?.setup.libvirtHasRead()) return undefined;
    return "libvirt may ignore them, because its qemu.conf has changed since libvirt started; restart libvirt";
  }

  /**
   * Creates the leases that do not exist yet.
   * @param vm the VM for which they are, if there is one
   */
  async create(keys: readonly string[], vm?: string): Promise<void> {
    const { engine } = this.#lockspace?.member ?? await this.#requireMember();
    await Promise.all(keys.map((key) => this.#directory.make(engine, key, vm)));
  }

  /** The host that has taken a lease and not released it, even if it is dead. Undefined if there is none. */
  async holder(key: string): Promise<LeaseHost | undefined> {
    const holder = await this.#holder(key);
    return holder && { ...holder, uuid: (await this.#ids.hosts()).get(holder.id) };
  }

  /**
   * Makes sure that no host may hold one of these leases, or a guest that has released it in an outage.
   * @throws VirtxError lease_held, which names the host; storage
   */
  async requireFree(keys: readonly string[]): Promise<void> {
    await this.#requireReleased(keys);
    if (keys.length > 0 && await this.areUsed()) await this.#heldLeases?.requireUnheld(keys);
  }

  async #requireReleased(keys: readonly string[]): Promise<void> {
    for (const key of keys) {
      for (let looks = this.member ? RELEASE_LOOKS : 0;; looks--) {
        const holder = await this.#holder(key);
        if (holder === undefined || !mayHold(holder)) break;
        if (looks === 0 || holder.state !== "live") throw await this.#held(key, holder);
        await delay(RELEASE_LOOK_MS);
      }
    }
  }

  /**
   * Does work while this process holds leases, so that no guest on any host uses what they guard. If the host
   * loses the storage meanwhile, sanlock ends virtxd. A host that does not use leases only makes sure that
   * they are free. A paused guest holds no lease, so check the records, too.
   *
   * @param keys leases that do not exist are created, and removed afterwards
   * @throws VirtxError lease_held, which names the holder; leases_unavailable; storage; what `work` throws
   */
  async underLease<T>(keys: readonly string[], work: () => Promise<T>): Promise<T> {
    await using _held = await this.hold(keys);
    return await work();
  }

  /**
   * Does the same as {@link underLease} until the result is disposed.
   * @param vm the VM whose change may {@link end} these leases meanwhile
   */
  async hold(keys: readonly string[], vm?: string): Promise<AsyncDisposable> {
    const guard = await this.areUsed() ? this.#heldLeases : undefined;
    if (guard === undefined) return await this.#hold(keys, vm, { removesNew: true });
    if (this.member === undefined) await this.#requireMember();
    // Taking a lease gives it another version, for which its held guest would be killed.
    await (guard.quietForS > 0 ? this.requireFree(keys) : guard.requireUnheld(keys));
    const owners = await guard.lastOwners(keys);
    await using held = new AsyncDisposableStack();
    held.use(await this.#hold(keys, vm, { removesNew: true }));
    await guard.requireUnheld(keys, owners);
    return held.move();
  }

  /**
   * Holds a lease for which hosts compete, until the result is disposed. It is created if needed, and stays:
   * hosts that remove and make a lease by turns could each hold one.
   * @throws as {@link underLease}, also if this host does not use leases
   */
  async holdLasting(key: string): Promise<AsyncDisposable> {
    if (!await this.areUsed()) throw this.#unready(this.#whyUnused);
    return await this.#hold([key], undefined, { removesNew: false });
  }

  async #hold(
    keys: readonly string[],
    vm: string | undefined,
    { removesNew }: { readonly removesNew: boolean },
  ): Promise<AsyncDisposable> {
    await using held = new AsyncDisposableStack();
    if (!await this.areUsed()) {
      await this.requireFree(keys);
      return held.move();
    }
    const { engine } = await this.#requireMember();
    const sorted = [...new Set(keys)].sort();
    const made: string[] = [];
    for (const key of sorted) if (!await this.#directory.has(key)) made.push(key);
    await this.create(made);
    for (let at = 0; at < sorted.length; at += GUEST_LEASES_MAX) {
      held.use(await this.#acquire(engine, sorted.slice(at, at + GUEST_LEASES_MAX)));
    }
    for (const key of sorted) this.#heldFor.set(key, vm);
    held.defer(() => sorted.forEach((key) => this.#heldFor.delete(key)));
    // A lease that stays bars its disk for the prototype. If it cannot be removed, the work is still done.
    for (const key of removesNew ? made : []) held.defer(() => this.#removeUnnamed(key).catch(() => {}));
    return held.move();
  }

  /**
   * Removes a lease whose VM or disk is gone. Otherwise hosts of the prototype could never use the disk's
   * path again. Does nothing if there is none.
   * @param vm the VM that loses it
   * @throws VirtxError as {@link underLease}
   */
  async end(key: string, vm: string): Promise<void> {
    if (!await this.#directory.has(key)) return await this.#directory.removeIfEmpty(key);
    if (this.#heldFor.get(key) === vm) await this.#directory.remove(key);
    else await this.underLease([key], () => this.#directory.remove(key));
  }

  /** Whether any host has ever used leases on this storage. */
  async hasLockspace(): Promise<boolean> {
    return await this.#directory.hasLockspace();
  }

  async exists(key: string): Promise<boolean> {
    return await this.#directory.has(key);
  }

  /** Whether a lease exists, and was made for another VM. */
  async isOfOther(key: string, vm: string): Promise<boolean> {
    return await this.#directory.has(key) && (await this.#directory.vmOf(key) ?? vm) !== vm;
  }

  /** How many leases a process holds. Undefined if sanlock does not know it, and would never end it. */
  async heldBy(pid: number): Promise<number | undefined> {
    return await (this.#lockspace?.member ?? await this.#requireMember()).engine.heldBy(pid);
  }

  /** This host's generation, if it is in the lockspace. The storage is not asked. */
  async generation(): Promise<number | undefined> {
    const member = this.#lockspace?.member;
    return member && (await member.engine.hosts(member.id))[0]?.generation || undefined;
  }

  /** The hosts in the lockspace. None if this host is not in it. */
  async hosts(): Promise<readonly LeaseHost[]> {
    const hosts = await this.#lockspace?.member?.engine.hosts() ?? [];
    const uuids = hosts.length === 0 ? undefined : await this.#ids.hosts();
    return hosts.map((host) => ({ ...host, uuid: uuids?.get(host.id) }));
  }

  /**
   * The hosts' own leases as the storage has them now, by the UUIDs of the hosts. That is one small read.
   * None if this host is not in the lockspace.
   */
  async hostLeases(): Promise<ReadonlyMap<string, HostLease>> {
    const engine = this.#lockspace?.member?.engine;
    if (engine === undefined) return new Map();
    const hosts = await this.#recentIds();
    const leases = await engine.hostLeases(this.#directory.lockspace, 1, Math.max(1, ...hosts.keys()));
    return new Map(leases.flatMap((lease) => {
      const host = hosts.get(lease.id);
      return host === undefined ? [] : [[host, lease] as const];
    }));
  }

  /**
   * The hosts whose leases were revoked, and which have not joined again since, by their UUIDs.
   * @param seen the result of {@link hostLeases}, if the caller has just read it
   */
  async deaths(
    seen?: ReadonlyMap<string, HostLease>,
  ): Promise<ReadonlyMap<string, { readonly generation: number; readonly proof: DeathProof }>> {
    return new Map(
      [...seen ?? await this.hostLeases()].flatMap(([host, { generation, proof }]) =>
        proof === undefined ? [] : [[host, { generation, proof }] as const]
      ),
    );
  }

  /** See {@link LeaseEngine.revoke}. The caller must have proof that the host runs no guest. */
  async revoke(seen: HostLease, proof: DeathProof): Promise<boolean> {
    const { engine } = await this.#requireMember();
    return await engine.revoke(this.#directory.lockspace, seen, proof);
  }

  /**
   * Does work that only one host of the cluster may do at a time, and only while it has the storage.
   * @throws as {@link underLease}
   */
  async exclusively<T>(work: () => Promise<T>): Promise<T> {
    await using _held = await this.holdLasting(FENCE_KEY);
    return await work();
  }

  /**
   * Like {@link hosts}, but with those that have left, and for frequent calls. A host that is new in the
   * cluster may lack its UUID for some seconds.
   */
  async knownHosts(): Promise<readonly LeaseHost[]> {
    const engine = this.#lockspace?.member?.engine;
    const hosts = [...await engine?.hosts() ?? []];
    if (engine === undefined || hosts.length === 0) return [];
    const uuids = await this.#recentIds();
    const listed = new Set(hosts.map(({ id }) => id));
    for (const id of uuids.keys()) if (!listed.has(id)) hosts.push(...await engine.hosts(id));
    return hosts.map((host) => ({ ...host, uuid: uuids.get(host.id) }));
  }

  /** The keys of all leases, sorted. Far cheaper than {@link list}. */
  async keys(): Promise<readonly string[]> {
    return (await this.#directory.keys()).filter((key) => key !== FENCE_KEY);
  }

  /** All leases, sorted by key. @param skips the VMs whose leases are left out, which saves reading them */
  async list(skips?: (vm: string) => boolean): Promise<readonly Lease[]> {
    const uuids = await this.#ids.hosts();
    const leases: Lease[] = [];
    for (const key of await this.keys()) {
      try {
        if (!await this.#directory.has(key)) continue;
        const vm = isUuid(key) ? key : await this.#directory.vmOf(key);
        if (vm !== undefined && skips?.(vm)) continue;
        const holder = await this.#holder(key);
        leases.push({ key, vm, holder: holder && { ...holder, uuid: uuids.get(holder.id) } });
      } catch (error) {
        if (!(error instanceof VirtxError) || error.kind !== "storage") throw error;
        leases.push({ key, vm: undefined, holder: undefined, flaw: errorMessage(error) });
      }
    }
    return leases;
  }

  /**
   * Frees a lease whose holder cannot release it. The lease of a host that renews it is never broken.
   * @param off the UUID of the holder, or else its id, if an administrator says that it is switched off.
   * That {@link revoke}s all its leases
   * @returns the holder, or undefined if the lease was free
   * @throws VirtxError no_such_lease; lease_held: the holder may live; leases_unavailable
   */
  async break(key: string, off?: string, { isDryRun }: Mode = {}): Promise<LeaseHost | undefined> {
    const { engine } = await this.#requireMember();
    if (!await this.#directory.has(key)) throw new VirtxError("no_such_lease", msg`there is no such lease`);
    const holder = await this.holder(key);
    if (holder === undefined) return undefined;
    if (mayHold(holder)) {
      // A holder that is `unknown` may be renewing: sanlock has not watched it for long enough.
      const isSaidOff = holder.state === "failing" && off === (holder.uuid ?? String(holder.id));
      const [seen] = await engine.hostLeases(this.#directory.lockspace, holder.id, holder.id);
      const isRevoked = isSaidOff && seen?.generation === holder.generation &&
        (isDryRun || await this.revoke(seen, "administrator"));
      if (!isRevoked) throw await this.#held(key, holder);
    }
    return isDryRun ? holder : await this.underLease([key], () => Promise.resolve(holder));
  }

  /** The id of a host in the lockspace, if it has claimed one. */
  async idOf(host: string): Promise<number | undefined> {
    return await this.#ids.stored(host);
  }

  /** The hosts by their ids, as they were at most {@link IDS_MS} ago. */
  async #recentIds(): Promise<ReadonlyMap<number, string>> {
    if (this.#knownIds === undefined || performance.now() - this.#knownIds.at > IDS_MS) {
      this.#knownIds = { hosts: await this.#ids.hosts(), at: performance.now() };
    }
    return this.#knownIds.hosts;
  }

  async #removeUnnamed(key: string): Promise<void> {
    const isUnnamed = await this.#directory.has(key) && await this.#directory.vmOf(key) === undefined;
    if (isUnnamed) await this.#directory.remove(key);
  }

  async #acquire(engine: LeaseEngine, keys: readonly string[]): Promise<AsyncDisposable> {
    for (let tries = RELEASE_LOOKS; tries > 0; tries--) {
      const held = await engine.acquire(keys.map((key) => this.#directory.fileOf(key)));
      if (held !== undefined) return held;
      await this.#requireReleased(keys);
      await delay(RELEASE_LOOK_MS * Math.random()); // another host may be trying, too
    }
    throw new VirtxError(
      "lease_held",
      msg`others take and release ${keys.map(leasePath).join(", ")}; try again`,
    );
  }

  async #holder(key: string): Promise<EngineHost | undefined> {
    if (!await this.#directory.has(key)) return undefined;
    const file = this.#directory.fileOf(key);
    if (await isReleasedInBallot(this.#o.tree.files, file.path)) return undefined;
    const engine = this.#lockspace?.member?.engine;
    const recorded = () =>
      recordedHolder(this.#o.tree.files, { lease: file.path, lockspace: this.#directory.lockspace });
    if (engine === undefined) return await recorded();
    const owner = await engine.owner(file);
    if (owner === undefined) return undefined;
    const { id, generation } = owner;
    // sanlock notices a revoked lease only at its next renewal.
    const [own] = id >= 1 && id <= HOST_ID_MAX
      ? await engine.hostLeases(this.#directory.lockspace, id, id)
      : [];
    if (own?.proof !== undefined && own.generation >= generation) return { id, generation, state: "left" };
    const [host] = await engine.hosts(id);
    // sanlock reads the hosts only when it renews. So it knows none right after a join, as after a reboot.
    if ((host?.generation ?? 0) < generation && own?.generation === generation) {
      const place = await engine.place();
      if (place?.phase === "joined" && place.id === id) return { id, generation, state: "live" };
    }
    if (host === undefined) return { id, generation, state: (await recorded())?.state ?? "unknown" };
    if (host.generation < generation) return { id, generation, state: "unknown" };
    return { id, generation, state: host.generation > generation ? "left" : host.state };
  }

  async #held(key: string, { id, state }: EngineHost): Promise<VirtxError> {
    const uuid = (await this.#ids.hosts()).get(id);
    const name = uuid === undefined ? String(id) : this.#o.hostName?.(uuid) ?? uuid;
    const holds = msg`${safe(uuid === undefined ? "sanlock's host" : "host")} ${name} holds lease ${key}`;
    const timing = this.member?.timing;
    const release = uuid === undefined
      ? msg`[virtx lease break ${key} --host-is-off ${name}]`
      : msg`[virtx host confirm-dead ${mention.host(name, uuid)}]`;
    const advice = timing === undefined
      ? msg`; stop what uses it there, or if nothing does, as after a crash of that host, remove ${
        leasePath(key)
      }`
      : state === "live"
      ? msg`; stop what uses it there`
      : state === "failing"
      ? msg`, and has stopped renewing it; it becomes free ${deadAfterS(timing)} s after the last renewal, or
        if that host is switched off, by ${release}`
      : msg`, and may be alive; stop what uses it there, or if that host is switched off, try again: sanlock
        needs up to ${failingAfterS(timing)} s to notice that`;

    return new VirtxError("lease_held", msg`${holds}${advice}`);
  }

  async #requireMember(waiting?: () => void): Promise<Member> {
    const lockspace = this.#lockspace;
    if (lockspace === undefined || !await lockspace.isUsed()) throw this.#unready(this.#whyUnused);
    // A look that is under way may have begun before a fault was mended.
    const look = lockspace.look().then(() => lockspace.fault === undefined ? undefined : lockspace.look());
    for (let left = JOIN_MS; left > 0 && !await settlesWithin(LOOK_MS, look); left -= LOOK_MS) waiting?.();
    if (lockspace.member === undefined) throw this.#unready(lockspace.fault ?? msg`sanlock does not answer`);
    return lockspace.member;
  }

  /** Why this host is not set up for leases. Unlike {@link objection}, it waits for no storage. */
  async whyNotSetUp(): Promise<string | undefined> {
    return await this.#lockspace?.isUsed() ? undefined : this.#whyUnused;
  }

  get #whyUnused(): string {
    return this.mode === "off"
      ? "they are switched off (--leases off)"
      : "sanlock is not set up there (virtxd init --leases)";
  }

  #unready(why: MessageLike): VirtxError {
    const { hostUuid, hostName } = this.#o;
    const message = msg`host ${hostName?.(hostUuid) ?? hostUuid} cannot use leases: ${why}`;
    return new VirtxError("leases_unavailable", message, { retryAfterS: 10 });
  }
}
