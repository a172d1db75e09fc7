// SPDX-License-Identifier: GPL-2.0-or-later
import type { Mode } from "../../model/dry_run.ts";
import { errorMessage, type FieldIssue, fieldIssue, isAway, VirtxError } from "../../model/error.ts";
import { coded } from "../../model/message_codes.ts";
import { atRemoteText, identityFields, keysOf, RELEASE_HINT } from "../../model/definition/remote_vm.ts";
import type { DefinitionPermissions, Vmdef } from "../../model/vm.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import type { ClusterObjects } from "../../registry/cluster_objects.ts";
import { type Reservation, type ReservationShard, shardOf } from "../../registry/reservations.ts";

type Obstacle = FieldIssue & { readonly code: "vm_at_remote" };

/** What the core needs from the feature that moves VMs between clusters. */
export interface RemoteSites {
  /** Whether this host knows of no VM that has, or has had, a copy in another cluster. */
  isUnused(): boolean;
  /** Records the departures and returns that are missing, as after an upgrade or a crash. */
  catchUp(): Promise<void>;
  /** Where a VM is of which this cluster keeps a replica. */
  sourceOf(vm: string): Promise<Pick<Reservation, "name" | "remote"> | undefined>;
  /** Whether a definition of the VM belongs here for now, as that of an outdated VM before its failback. */
  expectsDefinition(vm: string): Promise<boolean>;
  /** Asks the remote. */
  hasVm(reservation: Reservation): Promise<boolean>;
}

/** A VM's new definition. `old` is missing for a new VM. */
interface Proposal {
  readonly def: Vmdef;
  readonly old?: Vmdef | undefined;
}

/**
 * The VMs that are at a remote. Each keeps its UUID, name, MAC addresses and fixed addresses here until it
 * returns, or an administrator releases it. It is reserved before its definition is deleted, so a change that
 * finds the VM gone also finds the reservation.
 */
export class RemoteVms {
  sites: RemoteSites | undefined;
  readonly #shards: ClusterObjects<ReservationShard | undefined>;

  constructor(shards: ClusterObjects<ReservationShard | undefined>) {
    this.#shards = shards;
  }

  /** The entries as last read, including released ones. Needs no shared storage. */
  get cached(): ReadonlyMap<string, Reservation> {
    return new Map(this.#shards.cached.values().flatMap(({ vms }) => vms).map((vm) => [vm.uuid, vm]));
  }

  /** Whether no VM was ever at a remote, as far as this host has read. */
  get isUnused(): boolean {
    return this.#shards.isUnused && (this.sites?.isUnused() ?? true);
  }

  async list(): Promise<readonly Reservation[]> {
    await this.sites?.catchUp();
    const shards = await this.#shards.all().catch((error) => this.#despiteDamage(error));
    return [...shards.values()].flatMap(({ vms }) => vms).filter(({ isReleased }) => !isReleased);
  }

  async of(vm: string): Promise<Reservation | undefined> {
    await this.sites?.catchUp();
    const entry = await this.entry(vm);
    return entry?.isReleased ? undefined : entry;
  }

  /** What is stored for a VM, even if it was released. */
  async entry(vm: string): Promise<Reservation | undefined> {
    const name = shardOf(vm);
    const shard = await this.#shards.of(name).catch((error) => this.#despiteDamage(error).get(name));
    return shard?.vms.find(({ uuid }) => uuid === vm);
  }

  /** Replaces a VM's entry by compare-and-set. @param edit returns undefined to remove it */
  async change(
    vm: string,
    edit: (now: Reservation | undefined) => Reservation | undefined,
    mode?: Mode,
  ): Promise<void> {
    const name = shardOf(vm);
    await this.#shards.change(name, (shard) => {
      const entries = shard?.vms ?? [];
      const now = entries.find(({ uuid }) => uuid === vm);
      const next = edit(now);
      if (next === now) return shard;
      return { ...shard, name, vms: entries.filter((entry) => entry !== now).concat(next ?? []) };
    }, mode);
  }

  /**
   * What a VM would gain that belongs to a VM at a remote.
   * @param proposal is only called if there is something to compare it with
   */
  async obstacles(
    vm: string,
    proposal: () => Proposal,
    { arrivesFrom }: DefinitionPermissions = {},
  ): Promise<readonly Obstacle[]> {
    const all = await this.list();
    if (all.length === 0 && (this.sites?.isUnused() ?? true)) return [];
    const { def, old } = proposal();
    const ofUuid = old || arrivesFrom ? [] : await this.uuidObstacles(vm);
    if (ofUuid.length > 0) return ofUuid;
    const gained = new Map(identityFields(def));
    for (const key of old ? identityFields(old).keys() : []) gained.delete(key);
    // A remote keeps its own VMs apart, and may have passed a name on from one to another.
    return all.filter(({ uuid, remoteId }) => uuid !== vm && remoteId !== arrivesFrom).flatMap((other) => {
      const keys = new Set([...keysOf(other), ...other.latest ? keysOf(other.latest) : []]);
      return [...keys].flatMap((key) => gained.get(key) ?? []).map(({ field, message }) => ({
        code: "vm_at_remote" as const,
        ...fieldIssue(field, msg`${atRemoteText(other)}, and keeps ${message}; ${RELEASE_HINT}`),
      }));
    });
  }

  /** Why no VM with this UUID can be defined here. */
  async uuidObstacles(vm: string): Promise<readonly Obstacle[]> {
    const reservation = await this.of(vm);
    const holder = reservation ?? await this.sites?.sourceOf(vm);
    if (holder === undefined) return [];
    const way = reservation ? RELEASE_HINT : msg`or promote or delete its replica`;
    const message = msg`${atRemoteText(holder)}; make a copy under another name; ${way}`;
    return [{ code: "vm_at_remote", ...fieldIssue("uuid", message) }];
  }

  /** Refuses to run a twin that virsh or openSUSE/virtx has defined. Other VMs need no storage for this. */
  async requireHere(vm: string, cannot: MessageLike): Promise<void> {
    const known = this.cached.get(vm);
    const reservation = known && !known.isReleased ? await this.of(vm) : undefined;
    if (reservation === undefined) return;
    // Autostart gives up at this code.
    throw new VirtxError("vm_on_other_host", msg`${cannot}: ${atRemoteText(reservation)}; ${RELEASE_HINT}`);
  }

  /**
   * Frees what a VM has reserved.
   * @param force also if the remote has the VM, or does not answer
   * @returns a warning
   * @throws VirtxError not_found, conflict
   */
  async release(vm: string, force: boolean, mode?: Mode): Promise<MessageLike | undefined> {
    const seen = await this.of(vm);
    if (seen === undefined) throw new VirtxError("not_found", msg`VM ${vm} is not at a remote`);
    const cannot = msg`Cannot release VM "${seen.name}"`;
    const doubt = force ? undefined : await this.#doubt(seen);
    if (doubt) {
      const refusal = msg`${cannot}: ${doubt}; with --force, it could run twice`;
      throw new VirtxError("conflict", coded("force_may_run_twice", refusal));
    }
    await this.change(vm, (now) => {
      if (now?.since === seen.since) return { ...now, isReleased: true };
      throw new VirtxError("conflict", msg`${cannot}: it has moved meanwhile`);
    }, mode);
    return await this.sites?.sourceOf(vm) && msg`its replica keeps the UUID until [virtx replica delete]`;
  }

  async #doubt(reservation: Reservation): Promise<string | undefined> {
    try {
      const isGone = await this.sites?.hasVm(reservation) === false;
      return isGone ? undefined : `remote "${reservation.remote}" still has it`;
    } catch (error) {
      if (isAway(error)) return errorMessage(error);
      throw error;
    }
  }

  /** A damaged object is listed as a problem, and must not stop every create. */
  #despiteDamage(error: unknown): ReadonlyMap<string, ReservationShard> {
    if (error instanceof VirtxError && error.kind === "conflict") return this.#shards.cached;
    throw error;
  }
}
