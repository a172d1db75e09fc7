// SPDX-License-Identifier: GPL-2.0-or-later
import { isGuarded } from "../../domain_xml/devices/leases.ts";
import { tpmOf } from "../../domain_xml/copies/left_behind.ts";
import { heldDisks } from "../../domain_xml/writable_disks.ts";
import type { DefinedDomain } from "../../host/local_domains.ts";
import { isPausedByIoError } from "../../host/runstate.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { OFF } from "../../model/cluster/desired_state.ts";
import type { Mode } from "../../model/dry_run.ts";
import { orRefusal, VirtxError } from "../../model/error.ts";
import { mention, type MessageLike, msg, withFields } from "../../model/message.ts";
import { vmLeaseKey } from "../../model/storage/lease_key.ts";
import { variablesPath } from "../../model/paths.ts";
import type { MigrationVerdict } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { RecordedDefinition } from "../../registry/registry.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { TargetCheck } from "../../wire/migrations.ts";
import { requireKnownLayers } from "../changes/layered_disks.ts";
import type { VmHooks } from "../interfaces/hooks.ts";
import type { GuestLeases } from "../leases/guest_leases.ts";
import { holdForTakeOver, requireUnlocked } from "../leases/take_over.ts";
import type { GuestVolumes } from "../luns/guest_volumes.ts";
import type { LunFences } from "../luns/lun_fences.ts";
import type { LunHosts } from "../luns/lun_hosts.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import type { CloneBases } from "../ownership/clone_bases.ts";
import { type ImageChains, requireContainedFiles } from "../ownership/contained_files.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import { keepingOwners, startKeepingOwners } from "../ownership/kept_owners.ts";
import type { KnownDevices } from "../ownership/known_devices.ts";
import { baseOfClone } from "../ownership/linked_clones.ts";
import type { LunGuests } from "../ownership/lun_guests.ts";
import { disksOf, writtenDevices } from "../ownership/registered_disks.ts";
import type { VmHolders } from "../ownership/vm_holders.ts";
import { ImageLocks, type ImageLocksOptions } from "./image_locks.ts";
import type { IscsiLogins } from "./iscsi_logins.ts";
import type { PoolClients } from "./pool_clients.ts";
import { attach, type Attachment } from "./protocol.ts";
import { regainImages } from "./regain_images.ts";
import { resumeAfterIoError } from "./resumption.ts";
import type { RemoteVms } from "../ownership/remote_vms.ts";
import { openBases, type StreamedDisks } from "../ownership/stream_bases.ts";

/** Dependencies of {@link Attachments}. */
export interface AttachmentsOptions extends ImageLocksOptions {
  readonly hypervisor: Hypervisor;
  readonly storage: Pick<
    Storage,
    | "arriving"
    | "layers"
    | "leases"
    | "network"
    | "paths"
    | "pools"
    | "reach"
    | "streamFiles"
    | "tpm"
    | "variables"
  >;
  readonly desired: { requireCurrent(vm: string): Promise<void> };
  readonly owners: DiskOwners;
  readonly holders: VmHolders;
  readonly cloneBases: CloneBases;
  readonly knownDevices: KnownDevices;
  readonly iscsiLogins: IscsiLogins;
  readonly poolClients: PoolClients;
  readonly lunGuests: LunGuests;
  readonly lunHosts: LunHosts;
  readonly fences: LunFences;
  readonly guestVolumes: GuestVolumes;
  readonly guestLeases: GuestLeases;
  readonly remoteVms: Pick<RemoteVms, "requireHere">;
  readonly hooks: VmHooks;
  readonly streams: { resume(vm: string): unknown };
}

/** What the caller adds to a start. */
export interface Start extends Mode {
  readonly control?: OperationControl | undefined;
  /** For a dry run ahead: the definition that the VM will have by then. */
  readonly xml?: string | undefined;
  /** May throw to call the start off. It comes after all waits for leases and locks. */
  readonly lastCheck?: (() => Promise<void>) | undefined;
  /**
   * For a guest from a remote: replaces the call to libvirt, and makes the VM this cluster's before it runs.
   */
  readonly arrive?: (() => Promise<void>) | undefined;
}

/**
 * The steps of each operation that gives a guest its devices. The order is always: identify, claim, lease,
 * fence, activate. An HA restart is a take-over and a start.
 */
export class Attachments {
  readonly #o: AttachmentsOptions;

  constructor(options: AttachmentsOptions) {
    this.#o = options;
  }

  /** @param launch the call to libvirt */
  async start(
    domain: DefinedDomain,
    seed: Attachment,
    launch: () => Promise<void>,
    how: Start,
  ): Promise<void> {
    const o = this.#o, { hypervisor, storage: { reach, layers, variables } } = o;
    const { uuid, xml } = domain, what = o.vms.what(uuid, "start"), cannot = msg`Cannot ${what}`;
    // Before a restart, the leases and devices that the start needs are still those of the VM's own guest.
    const running = how.isAhead === true && !OFF.includes(domain.runstate);
    const isArrival = how.arrive !== undefined;
    let chains: ImageChains = new Map();
    let streamed: StreamedDisks | undefined;
    await attach([
      { acquire: async () => xml.includes(variablesPath(uuid)) && await variables.prepare() },
      { check: () => o.iscsiLogins.preflight(domain, "start") },
      { acquire: () => o.lunGuests.expect(writtenDevices(xml)) },
      { check: () => o.desired.requireCurrent(uuid) },
      { check: (mode) => o.holders.requireIdle(uuid, "start", mode) },
      { check: () => o.cloneBases.requireNone(domain) },
      { check: () => o.knownDevices.requireSame(domain, "start") },
      { check: (mode) => o.owners.requireOwn(domain, "start", { ...mode, running }) },
      { check: () => onStorage(cannot, () => requireKnownLayers(layers, xml)) },
      { check: (mode) => o.lunHosts.admit(domain, what, mode) },
      { check: (mode) => !running && o.knownDevices.take(domain, mode) },
      { check: (mode) => o.poolClients.preflight(domain, cannot, running ? {} : mode) },
      { acquire: () => o.iscsiLogins.adopt(domain) },
      ...o.hooks.attachSteps.map((step) => ({
        check: (mode?: Mode) => step(uuid, xml, cannot, { ...mode, isArrival }),
      })),
      { check: () => isArrival || o.remoteVms.requireHere(uuid, cannot) },
      { acquire: () => o.poolClients.adopt(domain, cannot) },
      // A real start checks the leases only after it has waited for the lockspace.
      { check: ({ isDryRun }) => isDryRun && !running && o.guestLeases.requireFree(domain, what) },
      { hold: (rest) => o.guestLeases.start(domain, rest, how.control) },
      seed,
      { hold: (rest) => new ImageLocks(o).around(uuid, rest, how.control) },
      { check: async () => chains = await requireContainedFiles({ hypervisor, reach }, domain, cannot) },
      { check: ({ isDryRun }) => isDryRun && this.#requirePresent(uuid, chains, cannot) },
      { check: async (mode) => streamed = await onStorage(cannot, () => openBases(o, xml, mode)) },
      { acquire: () => o.storage.tpm.fetch(tpmOf(uuid, xml), "missing") },
      { acquire: how.lastCheck },
      { acquire: () => o.fences.seize(xml, what) },
      { hold: (rest) => o.poolClients.start(domain, cannot, rest) },
      { hold: (rest) => o.guestVolumes.around(domain, what, rest) },
      { acquire: () => startKeepingOwners(o, uuid, chains, what, launch, streamed) },
      { acquire: () => Promise.resolve(o.streams.resume(uuid)) },
    ], { isDryRun: how.isDryRun });
  }

  /** Resumes a paused guest. Another host may have taken the VM over meanwhile. */
  async resume(domain: DefinedDomain, mode?: Mode): Promise<void> {
    const o = this.#o, { hypervisor, holders } = o, { uuid, xml } = domain, what = o.vms.what(uuid, "resume");
    const { state, reason } = await hypervisor.state(uuid);
    const afterError = (...steps: Attachment[]) => isPausedByIoError(state, reason) ? steps : [];
    const hasNfs = () => heldDisks(xml).some((path) => o.storage.paths.isOnNfs(path));
    const requireGuest = isGuarded(xml) ? "requireLeasedGuest" : "requireOwnGuest";
    await attach([
      // A LUN that was taken away causes such a pause, and another one may be in its place by now.
      ...afterError(
        ...this.#sameDevices(domain, "resume"),
        { check: () => o.guestVolumes.requireSame(domain, what) },
        { check: () => o.poolClients.requireAdmitted(uuid, msg`Cannot ${what}`) },
        { hold: (resume) => resumeAfterIoError(hypervisor, uuid, { resume, what, hasNfs: hasNfs() }) },
      ),
      { check: (mode) => holders[requireGuest](uuid, "resume", mode) },
      ...o.hooks.resumeChecks.map((check) => ({ check: () => check(uuid, msg`Cannot ${what}`) })),
      { check: () => o.remoteVms.requireHere(uuid, msg`Cannot ${what}`) },
      ...afterError({ acquire: () => regainImages(o, uuid, what) }),
      { acquire: () => o.guestLeases.resume(domain, () => hypervisor.resume(uuid)) },
    ], mode);
  }

  /**
   * Prepares disks for a running guest, with the leases of `keys`.
   * @returns the definition from which they are plugged in
   */
  async hotplug(
    domain: DefinedDomain,
    paths: readonly string[],
    keys: readonly string[],
    cannot: MessageLike,
    mode?: Mode,
  ): Promise<string> {
    const o = this.#o, { hypervisor, storage: { reach, pools, leases } } = o;
    let { xml } = domain, chains: ImageChains = new Map();
    await attach([
      { check: () => o.cloneBases.requireNone(domain) },
      { check: async () => chains = await requireContainedFiles({ hypervisor, reach }, domain, cannot) },
    ], mode);
    await onStorage(cannot, () =>
      attach([
        ...paths.map((path) => ({ check: () => pools.requireRight(path) })),
        { acquire: async () => keys.length > 0 && await leases.create(keys, domain.uuid) },
        { check: () => keys.length > 0 && leases.requireFree(keys) },
        { acquire: () => o.poolClients.seize(domain.uuid, paths) },
        {
          acquire: async () => xml = await keepingOwners(o, await o.storage.network.withLogins(xml), chains),
        },
      ], mode));
    return xml;
  }

  /** Prepares the source of a migration. In a dry run, targets report who else has the VM or its disks. */
  async leave(domain: DefinedDomain, isLive: boolean, mode?: Mode): Promise<void> {
    const { vms, holders, owners, guestLeases } = this.#o, { uuid } = domain;
    await attach([
      { acquire: () => isLive ? holders.require(uuid, "migrate") : holders.requireIdle(uuid, "migrate") },
      ...this.#sameDevices(domain, "migrate"),
      { acquire: () => owners.requireOwn(domain, "migrate", { running: isLive }) },
      { acquire: async () => isLive || await guestLeases.requireIdle(domain, vms.what(uuid, "migrate")) },
      { acquire: async () => isLive || await this.#o.storage.tpm.publish(tpmOf(uuid, domain.xml)) },
    ], mode);
  }

  /** Prepares the target of a migration, if `check` finds that it fits. A refusal becomes an obstacle. */
  async arrive(request: TargetCheck, check: () => Promise<MigrationVerdict>): Promise<MigrationVerdict> {
    const o = this.#o, paths = request.disks.map(({ path }) => path);
    if (request.live) await o.lunGuests.expect(paths);
    let verdict = await check(), registered = false;
    const step = (
      code: "away" | "disk_fence" | "disk_missing" | "network",
      acquire: () => Promise<unknown>,
    ): Attachment => ({
      async hold(rest) {
        const error = await orRefusal(acquire());
        if (!(error instanceof VirtxError)) return await rest();
        const obstacles = [...verdict.obstacles, { code, ...withFields("message", error.detail) }];
        verdict = { ...verdict, fits: false, obstacles };
      },
    });
    if (request.tpm && request.follows && verdict.fits) {
      await o.storage.tpm.fetch({ vm: request.vm, version: request.tpm }, "arriving");
    }
    // A host that was fenced off and still has the VM does not fit, so it stays fenced off.
    await attach([
      step(
        "network",
        async () =>
          request.follows && request.nics &&
          await o.hooks.networks?.receive(request.vm, request.nics),
      ),
      step("away", () => o.iscsiLogins.provide(paths)),
      step("away", () => o.storage.network.provide(paths)),
      step("disk_fence", async () => registered = await o.fences.join(paths)),
      step("disk_missing", async () => request.follows && await o.guestVolumes.expect(request.vm, paths)),
    ], { isDryRun: !request.live || !verdict.fits });
    return registered && verdict.fits ? { ...verdict, registered } : verdict;
  }

  /**
   * Takes a VM that only the registry has, and its disks. If that fails, nothing has changed.
   * @param hosts those that have registered it
   * @param define gets the definition as this host needs it
   */
  async takeOver(
    { vm: uuid, xml, host: from }: RecordedDefinition,
    hosts: readonly string[],
    define: (xml: string) => Promise<void>,
    mode?: Mode,
  ): Promise<void> {
    const o = this.#o, vm = { uuid, xml }, what = o.vms.what(uuid, "register");
    const disks = disksOf(xml) ?? [], taking = crypto.randomUUID();
    await o.iscsiLogins.preflight(vm, "register");
    await o.lunHosts.requireTakeOver(vm, { from, differences: o.knownDevices.differences(xml) }, what);
    const held = await o.holders.take(uuid, "register", hosts, mode);
    // A failover has its proof already, and its start waits for the locks.
    const checkLocks = async () => {
      if (!o.holders.isSuperseded(uuid, from)) await requireUnlocked(o.storage, uuid, xml);
    };
    const check = async ({ isDryRun }: Mode) => {
      if (!isDryRun) return;
      await checkLocks();
      await o.storage.leases.requireFree([vmLeaseKey(uuid)]);
    };
    const hold = async (rest: () => Promise<void>) => {
      try {
        await checkLocks();
        await using _lease = await holdForTakeOver(o, uuid, xml);
        await rest();
      } catch (error) {
        await o.owners.release(uuid, disks, taking);
        await held.giveBack();
        throw error;
      }
    };
    await onStorage(msg`Cannot ${what}`, () =>
      attach([
        { check, hold },
        { check: () => this.#requireFinished(uuid, disks) },
        // A refusal must leave the VM its own records, so this comes first, and only new ones are released.
        { check: () => this.#requireUnused(uuid, disks) },
        { acquire: () => o.owners.take(uuid, disks, taking, { keepsOwn: true }) },
        {
          acquire: () =>
            o.storage.tpm.fetch(tpmOf(uuid, xml), from === o.storage.tpm.host ? "missing" : "arriving"),
        },
        { acquire: async () => await define(await o.iscsiLogins.forThisHost(xml)) },
      ], mode));
  }

  #sameDevices(domain: DefinedDomain, verb: string): Attachment[] {
    return [
      { check: () => this.#o.iscsiLogins.preflight(domain, verb) },
      { check: () => this.#o.knownDevices.requireSame(domain, verb) },
    ];
  }

  /** A real start leaves this to libvirt, which creates the UEFI variables if they are missing. */
  async #requirePresent(uuid: string, chains: ImageChains, cannot: MessageLike): Promise<void> {
    for (const path of chains.keys()) {
      if (path === variablesPath(uuid) || await this.#o.storage.paths.modifiedAt(path) !== undefined) {
        continue;
      }
      throw new VirtxError("conflict", msg`${cannot}: "${mention.path(path)}" does not exist`);
    }
  }

  /** @throws VirtxError conflict: the VM's host was lost while it copied a disk to this one */
  async #requireFinished(uuid: string, disks: readonly string[]): Promise<void> {
    for (const path of await this.#o.storage.arriving.unfinishedOf(uuid, disks)) {
      throw new VirtxError(
        "conflict",
        msg`disk "${path}" is only an unfinished copy here; its data is on its host`,
      );
    }
  }

  /**
   * Makes sure that no other VM has the disks. After libvirt lost this VM, other tools may have given them to
   * another one, which no record shows. Disks may be backing files of other VMs' images only if they are
   * recorded for this VM, which may be the template of the others.
   * @throws VirtxError conflict, which names a disk and its VM
   */
  async #requireUnused(uuid: string, disks: readonly string[]): Promise<void> {
    const { owners } = this.#o;
    const { own: [used], base } = await owners.find(disks, uuid, { bases: true });
    if (used !== undefined) throw new VirtxError("disk_in_use", msg`disk "${used[0]}" belongs to ${used[1]}`);
    for (const path of await owners.unrecorded(uuid, [...base.keys()])) {
      throw new VirtxError("disk_in_use", baseOfClone(path, base.get(path) ?? ""));
    }
  }
}
