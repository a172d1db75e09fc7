// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { chainsIn, readTree, withTree } from "../../domain_xml/copies/snapshots.ts";
import { libvirtName } from "../../domain_xml/libvirt_name.ts";
import type { DefinedDomain, HostMonitor } from "../../host/monitor.ts";
import type { KeptState } from "../../libvirt/bindings/domain.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import type { Mode } from "../../model/dry_run.ts";
import { Runstate } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { vmLeaseKey } from "../../model/storage/lease_key.ts";
import { isSound, type SnapshotTree } from "../../model/storage/snapshot_tree.ts";
import { msg, safe } from "../../model/message.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Registry } from "../../registry/registry.ts";
import { awaitedLater } from "../../std/background.ts";
import { allInOrder } from "../../std/concurrently.ts";
import type { FaultHook } from "../../std/fault.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { requireKnownLayers } from "../changes/layered_disks.ts";
import type { DesiredStates } from "../guest/desired_states.ts";
import type { LocalVms } from "../local/local_vms.ts";
import type { CloneBases } from "../ownership/clone_bases.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import type { VmHolders } from "../ownership/vm_holders.ts";
import type { PauseOptions } from "../owed/pauses.ts";

/** These change no chain, and a host that takes the VM over can repeat them. So the registry may lag. */
const REPEATABLE_STEPS: readonly string[] = ["pausing", "resume", "forget", "remove"];

/** Dependencies of {@link LayeredVm}. */
export interface LayeredVmOptions {
  readonly hypervisor: Hypervisor;
  readonly monitor: Pick<HostMonitor, "uuid" | "expectRefresh">;
  readonly storage: Pick<
    Storage,
    "disks" | "files" | "layers" | "leases" | "network" | "paths" | "reach" | "states" | "tpm" | "variables"
  >;
  readonly registry: Pick<Registry, "write" | "everywhere">;
  readonly vms: LocalVms;
  readonly holders: Pick<VmHolders, "require" | "requireIdle">;
  readonly owners: Pick<DiskOwners, "requireOwn" | "users">;
  readonly cloneBases: Pick<CloneBases, "requireNone" | "whyNeeded">;
  readonly desired: Pick<DesiredStates, "isLeftOver">;
  readonly owed: PauseOptions["owed"];
  readonly log: Logger;
  readonly health?: Health | undefined;
  /** Fault points: `snapshot.` and the name of each step. */
  readonly fault?: FaultHook | undefined;
}

/**
 * A VM of this host whose snapshots are being changed, under its lock. No other host can start it meanwhile:
 * its guest holds its lease, or else this object does until it is disposed.
 */
export class LayeredVm implements AsyncDisposable {
  /** The images that disks were found to be linked to, by the disk's path. */
  readonly images = new Map<string, string>();
  /** The last definition that needs no further write to the registry. */
  #recorded: string | undefined;
  /** The last definition that is known to name all layers. Finding that out lists the pool's directory. */
  #complete: string | undefined;

  private constructor(
    private readonly o: LayeredVmOptions,
    /** As it was at the beginning. */
    readonly domain: DefinedDomain,
    readonly kept: KeptState,
    private readonly lease: AsyncDisposable | undefined,
  ) {}

  /** @throws VirtxError conflict: it is in another state, or another host or VM has it or its disks */
  static async open(
    o: LayeredVmOptions,
    uuid: string,
    verb: string,
    allowed: readonly Runstate[],
    mode: Mode = {},
  ): Promise<LayeredVm> {
    const { hypervisor, storage, vms, holders, owners, desired } = o;
    const domain = { ...await vms.require(uuid, verb, allowed), xml: await hypervisor.definition(uuid) };
    const [isOff, cannot] = [OFF.includes(domain.runstate), msg`Cannot ${vms.what(uuid, verb)}`];
    const refuse = (why: string) => new VirtxError("conflict", msg`${cannot}: ${safe(why)}`);
    if (await desired.isLeftOver(uuid)) throw refuse("another host has restarted it");
    if (!await hypervisor.isPersistent(uuid)) throw refuse("it is a transient domain");
    const keeping = awaitedLater(hypervisor.kept(uuid)); // libvirt answers while the records are read
    const holding = isOff ? holders.requireIdle(uuid, verb, mode) : holders.require(uuid, verb, mode);
    await allInOrder([holding, owners.requireOwn(domain, verb, { ...mode, running: true, after: holding })]);
    const kept = await keeping;
    // That memory would go on with the files of then.
    if (kept.managedSave) {
      throw refuse("it has a managed save image; start it first");
    }
    if (mode.isDryRun) {
      if (isOff) await onStorage(cannot, () => storage.leases.requireFree([vmLeaseKey(uuid)]));
      return new LayeredVm(o, domain, kept, undefined);
    }
    await vms.endCrashed(domain);
    const hold = () => storage.leases.hold([vmLeaseKey(uuid)], uuid);
    return new LayeredVm(o, domain, kept, isOff ? await onStorage(cannot, hold) : undefined);
  }

  get uuid(): string {
    return this.domain.uuid;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.lease?.[Symbol.asyncDispose]();
    await this.o.vms.refresh(this.uuid);
  }

  /**
   * Holds the VM's lease if libvirt has released it for a pause. The guest cannot resume meanwhile.
   * @throws VirtxError lease_held; leases_unavailable
   */
  async leaseWhilePaused(): Promise<AsyncDisposable | undefined> {
    const { hypervisor, storage: { leases } } = this.o;
    if (this.domain.runstate !== Runstate.paused) return undefined;
    const pid = hypervisor.qemuPid(this.uuid, libvirtName(this.domain.xml));
    const isHeld = pid !== undefined && await leases.areUsed() && await leases.heldBy(pid);
    return isHeld ? undefined : await leases.hold([vmLeaseKey(this.uuid)], this.uuid);
  }

  /**
   * Writes a definition to the registry, unless this operation has done so. A restart on another host would
   * otherwise use files that are merged or deleted next.
   */
  async record(xml: string): Promise<void> {
    if (xml === this.#recorded) return;
    this.#recorded = undefined; // a failed write may have replaced the file
    await this.o.registry.write(this.uuid, xml);
    this.#recorded = xml;
  }

  /** @throws VirtxError conflict: other tools have changed the chain of a disk */
  async read(): Promise<LayerState> {
    const { hypervisor, storage } = this.o;
    const xml = await hypervisor.definition(this.uuid);
    const live = await hypervisor.isActive(this.uuid) ? await hypervisor.liveXml(this.uuid) : undefined;
    const [tree, defined] = [readTree(xml), chainsIn(xml)];
    const used = live === undefined ? new Map<string, readonly string[]>() : chainsIn(live);
    const chains = new Map([...defined, ...used]);
    const isRight = (disk: string) =>
      tree.retained?.[disk] && !defined.has(disk)
        ? !used.has(disk)
        : isSound(tree, disk, defined.get(disk)) && isSound(tree, disk, chains.get(disk));
    const layered = [...chains].filter(([, chain]) => chain.length > 1).map(([disk]) => disk);
    const changed = [...Object.keys(tree.disks), ...layered].find((disk) => !isRight(disk));
    if (changed !== undefined) {
      throw new VirtxError(
        "conflict",
        msg`other tools have changed the files of disk "${changed}"; undo that, or give up all snapshots
          with [virtx snapshot forget]`,
      );
    }
    if (xml !== this.#complete) await requireKnownLayers(storage.layers, xml);
    this.#complete = xml;
    return { xml, live, tree, chains, used };
  }

  /**
   * Defines the VM with a tree and its chains. The registry has that when this resolves, except after
   * {@link REPEATABLE_STEPS}.
   * @param step the fault point that follows
   */
  async save(tree: SnapshotTree, step: string, edit = (xml: string) => xml): Promise<void> {
    const { hypervisor, monitor, fault } = this.o;
    monitor.expectRefresh(this.uuid);
    const before = await hypervisor.definitionWithSecrets(this.uuid);
    // No user wrote this XML, and libvirt compiles its schema anew for each validation.
    const xml = edit(withTree(before, tree, this.images));
    const defined = await hypervisor.replaceDefinition(this.uuid, before, xml, { validates: false });
    if (defined === undefined) {
      throw new VirtxError("conflict", msg`other tools have changed its definition meanwhile; try again`);
    }
    await fault?.(`snapshot.${step}.defined`);
    if (REPEATABLE_STEPS.includes(step) && before === this.#recorded) this.#recorded = defined;
    if (before === this.#complete) this.#complete = defined;
    await this.record(defined);
    await fault?.(`snapshot.${step}`);
  }
}

/** A VM with its snapshots at one moment. */
export interface LayerState {
  readonly xml: string;
  /** Undefined if it has no guest. */
  readonly live: string | undefined;
  readonly tree: SnapshotTree;
  /** The chain of each disk, by its path: that of the guest, or else that of the definition. */
  readonly chains: ReadonlyMap<string, readonly string[]>;
  /** Only the chains that the guest has open. */
  readonly used: ReadonlyMap<string, readonly string[]>;
}
