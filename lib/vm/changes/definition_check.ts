// SPDX-License-Identifier: GPL-2.0-or-later
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { CPU_MODES, FALLBACK_CPU_MODE } from "../../domain_xml/build_cpu.ts";
import { machineInXml } from "../../domain_xml/machine.ts";
import { platformNeeds } from "../../domain_xml/checks/needs.ts";
import type { Equipment } from "../../host/equipment.ts";
import type { HostMonitor } from "../../host/monitor.ts";
import { idleSettings } from "../../model/definition/idle_settings.ts";
import { backupPoolWarnings } from "../../model/storage/backup.ts";
import { diskRef, needsLease } from "../../model/storage/disk_ref.ts";
import { DiskProvisioning } from "../../model/enums.ts";
import { type FieldIssue, fieldIssue, plainIssue, VirtxError } from "../../model/error.ts";
import { countedMiB } from "../../model/hardware.ts";
import { chipsetOf, SOCKET_VCPUS_MAX, XAPIC_VCPUS_MAX } from "../../model/cluster/machine_type.ts";
import { fieldOfNeed, isAboutQemu, needsIn } from "../../model/definition/needs.ts";
import { didYouMean } from "../../model/suggest.ts";
import { allDisks, type DefinitionVerdict, namedDisks, vcpus, type Vmdef } from "../../model/vm.ts";
import type { VmHooks } from "../interfaces/hooks.ts";
import type { DefinitionIndex } from "../ownership/definition_index.ts";
import type { DiskPool } from "../../storage/drivers/driver.ts";
import { namesOverlap } from "../../storage/drivers/lun/block_devices.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { idsElsewhere } from "../ownership/claims.ts";
import { belongsTo, type DiskOwners } from "../ownership/disk_owners.ts";
import type { DiskUsers } from "../ownership/disk_users.ts";
import { baseOfClone } from "../ownership/linked_clones.ts";
import type { NameClaims } from "../ownership/name_claims.ts";
import { cloudInitWarnings } from "./cloud_init_warnings.ts";
import { type DiskPlan, initialMiB, planDisks, type PlannedDisk, unwiped } from "./disks.ts";
import { type DefinitionObstacle, nameTaken } from "./obstacles.ts";
import { isExclusive } from "../ownership/registered_disks.ts";
import type { StartCheck } from "./start_check.ts";
import type { RemoteVms } from "../ownership/remote_vms.ts";
import { headroomOf } from "../../model/cluster/memory_budget.ts";
import { isWindows } from "../../model/definition/os_profile.ts";
import { ceilSize, floorSize } from "../../model/sizes.ts";
import { mention, messageAt, type MessageLike, msg, safe, withFields } from "../../model/message.ts";
import { onStorage } from "../../posix/storage_error.ts";
import { guestWarnings } from "./firmware_change.ts";
import { firewallObstacles } from "./firewall_obstacles.ts";
import { keepObstacles } from "./kept_disks.ts";
import { describeFree } from "../../storage/pool_room.ts";
import { coded } from "../../model/message_codes.ts";
import { namesakePoolWarnings } from "./namesake_pools.ts";
import { restoredFrom } from "../../model/storage/backup.ts";

const UNLOCKED_WARNING = msg`the file locks of its pool miss a host; move the disk with [virtx vm move-disk]`;

/** Dependencies of {@link DefinitionChecker}. */
export interface DefinitionCheckerOptions {
  readonly startCheck: StartCheck;
  readonly monitor: Pick<HostMonitor, "uuid" | "context" | "domain" | "domains">;
  readonly equipment: Pick<Equipment, "lacks">;
  readonly hooks: VmHooks;
  readonly inventory: Pick<Inventory, "host" | "vm" | "vms">;
  readonly index: Pick<DefinitionIndex, "search">;
  readonly storage: Pick<Storage, "disks" | "contents" | "files" | "paths" | "pools" | "room">;
  readonly diskUsers: Pick<DiskUsers, "find">;
  readonly owners: Pick<DiskOwners, "recorded">;
  readonly remoteVms: Pick<RemoteVms, "obstacles" | "isUnused">;
  readonly nameClaims: Pick<NameClaims, "knownRefusal" | "refusal">;
  /** Whether the `prov` of a new LUN is honoured. */
  readonly wipesLuns?: boolean | undefined;
}

/** The result of checking a definition. */
export interface CheckedDefinition {
  readonly plan: DiskPlan;
  /** Everything that prevents it. If empty, it can be carried out. */
  readonly obstacles: readonly DefinitionObstacle[];
  /** What does not prevent it, but may surprise: for example that the VM cannot start here. */
  readonly warnings: readonly FieldIssue[];
  /** Those warnings that are about newly attached files whose content does not match their name. */
  readonly misnamed: readonly FieldIssue[];
}

/** Checks on this host whether a VM can get a definition, without changing anything. */
export class DefinitionChecker {
  readonly #o: DefinitionCheckerOptions;

  constructor(options: DefinitionCheckerOptions) {
    this.#o = options;
  }

  /**
   * Finds all problems, not only the first one.
   * @param vm its UUID
   * @param old the VM's present definition; undefined for a new VM
   * @param tag makes the temporary names of new disks unique
   * @param taken fields whose resource another VM has
   * @param duplicateName whether the VM may have the name of another one
   * @param mayBeBases disks that may be backing files of other VMs' images, because the VM only reads them or
   * had them before
   * @param goesBack whether it is an earlier definition of the VM, as in a revert
   * @param foreignDisks see UpdateSource
   * @param guestMiB the memory that this host has given to the VM's guest
   * @param isConfirmed whether {@link taken} follows with `mayBeBases`, before anything is changed. Then only
   * that call stats the files of all VMs
   * @throws VirtxError unavailable, timeout: it could not be checked
   */
  async check(
    {
      vm,
      def,
      old,
      tag,
      taken,
      duplicateName = false,
      mayBeBases = [],
      isRestored = false,
      guestMiB = 0,
      arrivesFrom,
      isConfirmed,
      goesBack = false,
      foreignDisks,
    }: {
      readonly goesBack?: boolean;
      readonly foreignDisks?: readonly string[] | undefined;
      readonly arrivesFrom?: string | undefined;
      readonly isConfirmed?: boolean | undefined;
      readonly guestMiB?: number | undefined;
      readonly isRestored?: boolean | undefined;
      readonly vm: string;
      readonly def: Vmdef;
      readonly old: Vmdef | undefined;
      readonly tag: string;
      readonly taken: readonly FieldIssue[];
      readonly duplicateName?: boolean | undefined;
      readonly mayBeBases?: readonly string[] | undefined;
    },
  ): Promise<CheckedDefinition> {
    const [{ plan, obstacles, misnamed }, networks, ids] = await Promise.all([
      planDisks(this.#o.storage, def, old, tag, isRestored, this.#o.monitor.domain(vm)?.xml, foreignDisks),
      this.#networks(def),
      this.#idsElsewhere(vm, def, old),
    ]);
    const rooms = await this.#rooms(plan, def);
    const flawed = new Set(obstacles.map(({ field }) => field));
    const aliased = await this.#aliased(
      [...gainedDisks(def, old, plan).filter(({ isMade }) => !isMade), ...newlyRead(def, old, plan)]
        .filter(({ field }) => !flawed.has(field)),
      isRestored,
    );
    const unlocked = await this.#unlocked(
      gainedDisks(def, old, plan).filter(({ isMade, field }) => !isMade && !flawed.has(field)),
    );
    // The disks of a deleted VM or a replica are in the pool already, and only a VM's can be moved off it.
    const isInPool = isRestored || arrivesFrom !== undefined;
    const isRecovery = isInPool || restoredFrom(def) !== undefined;
    const refused = isInPool ? aliased : [...aliased, ...unlocked];
    const here = new Set(taken.map(({ field }) => field));
    // A wipe comes before the second check, and a refusal should name the VM that has the disk.
    const isPreliminary = isConfirmed && !this.#o.wipesLuns && obstacles.length + refused.length === 0;
    const { remoteVms } = this.#o;
    const [used, namesakes, reserved] = await Promise.all([
      this.taken(vm, def, old, plan, mayBeBases, { isPreliminary }),
      duplicateName || def.name === old?.name ? [] : this.#namesakes(vm, def.name, isPreliminary),
      isPreliminary && remoteVms.isUnused
        ? []
        : remoteVms.obstacles(vm, () => ({ def, old }), { arrivesFrom }),
    ]);
    const elsewhere = [...used, ...ids].filter(({ field }) => !here.has(field));
    const others = [...taken.map((issue) => ({ ...issue, code: "disk_in_use" as const })), ...elsewhere];
    const known = new Set(others.map(({ field }) => field));
    return {
      plan,
      obstacles: [
        ...reserved,
        ...namesakes,
        ...others,
        // If another VM has the disk, that obstacle explains more than these.
        ...[...obstacles, ...refused].filter(({ field }) => !known.has(field)),
        ...isRestored ? [] : doubledLuns(this.#o.storage, def, gainedDisks(def, old, plan)),
        ...rooms.flatMap(({ obstacles }) => obstacles),
        ...this.#cpuModel(def, old),
        ...isRestored || obstacles.length > 0 ? [] : await keepObstacles(this.#o.storage.paths, def, old),
        ...!isRestored && await this.#o.hooks.networks?.obstacles(vm, def, old, isRecovery) || [],
        ...isRecovery || goesBack ? [] : await firewallObstacles(this.#o.hooks.networks, def, old),
        ...isRestored ? [] : this.#manyVcpus(vm, def, old),
      ],
      misnamed,
      warnings: [
        ...misnamed,
        ...isInPool && !isRestored ? unlocked.map(({ field }) => fieldIssue(field, UNLOCKED_WARNING)) : [],
        ...this.#capacity(def, guestMiB),
        ...networks,
        ...isRestored || arrivesFrom ? [] : guestWarnings(def, old),
        ...isInPool ? [] : await namesakePoolWarnings(this.#o.storage.pools, def, old),
        ...isRestored ? [] : backupPoolWarnings(def, old, this.#o.storage.pools),
        ...isRestored || arrivesFrom ? [] : idleSettings(def, old),
        ...isRestored ? [] : await cloudInitWarnings(this.#o, vm, def, old),
        ...await this.#unequipped(vm, def, old),
        ...rooms.flatMap(({ warnings }) => warnings),
        ...isRestored ? [] : unreservedDisks(def, old, this.#o.storage.pools),
        ...isRestored || this.#o.wipesLuns ? [] : unwipedLuns(def, old),
      ],
    };
  }

  /** @param isPreliminary whether the change claims the name before it does anything */
  async #namesakes(vm: string, name: string, isPreliminary = false): Promise<readonly DefinitionObstacle[]> {
    const { nameClaims } = this.#o;
    return nameTaken(isPreliminary ? nameClaims.knownRefusal(name, vm) : await nameClaims.refusal(name, vm));
  }

  /**
   * New MAC addresses and generation ids of the VM that VMs of other hosts have. They are not locked.
   */
  async #idsElsewhere(
    vm: string,
    def: Vmdef,
    old: Vmdef | undefined,
  ): Promise<readonly DefinitionObstacle[]> {
    const { index, inventory } = this.#o;
    const taken = await idsElsewhere(index, { vm, def, old });
    return taken.map(({ vm: other, host, field, rule }) => {
      const [name, at] = [inventory.vm(other)?.name ?? other, inventory.host(host)?.def.name ?? host];
      return {
        code: "conflict",
        ...fieldIssue(
          field,
          msg`VM "${mention.vm(name, other)}" on host "${mention.host(at, host)}" ${safe(rule)}`,
        ),
      };
    });
  }

  /** Compares the new disks with the free space of their file systems. */
  async #rooms({ provision }: DiskPlan, def: Vmdef): Promise<readonly Room[]> {
    const pools: DiskPool[] = [];
    for (const { disk } of provision) pools.push(await this.#o.storage.disks.poolOf(disk.path));
    const rooms: Room[] = [];
    for (const [at, pool] of new Map(pools.map((pool) => [pool.path, pool]))) {
      const disks = provision.filter((_, index) => pools[index]?.path === at);
      const promised = disks.some((disk) => initialMiB(disk) > 0)
        ? await this.#o.storage.room.promises.promisedMiB(at)
        : 0;
      const free = await pool.freeMiB();
      if (free === undefined) continue;
      rooms.push(await storageRoom(disks, def, pool, free, promised));
    }
    return rooms;
  }

  /**
   * New disks of the VM that other VMs have, as obstacles. For disks that are to be created, only the records
   * are checked. Check again once the disks are recorded for this VM.
   * @param mayBeBases see {@link check}. If it is given, no other disk may be the backing file of another
   * VM's image: the VM's first write would corrupt that image, and QEMU's locks only protect the images of
   * running guests. virtxd does not create images with backing files, so another host cannot add one at this
   * instant.
   * @param options recorded: disks whose records this VM has just taken, which are not read again
   */
  async taken(
    vm: string,
    def: Vmdef,
    old: Vmdef | undefined,
    plan: DiskPlan,
    mayBeBases?: readonly string[],
    { isPreliminary, recorded = [] }: {
      readonly isPreliminary?: boolean | undefined;
      readonly recorded?: readonly string[];
    } = {},
  ): Promise<readonly DefinitionObstacle[]> {
    const { diskUsers, owners } = this.#o;
    const gained = gainedDisks(def, old, plan);
    const existing = gained.filter(({ isMade }) => !isMade).map(({ path }) => path);
    const read = newlyRead(def, old, plan);
    const found = await diskUsers.find([...existing, ...read.map(({ path }) => path)], vm, {
      bases: mayBeBases !== undefined,
      isPreliminary,
    });
    const obstacles: DefinitionObstacle[] = [];
    const refuse = (field: string, message: MessageLike) =>
      obstacles.push({ code: "disk_in_use", field, ...withFields("message", message) });
    for (const { field, path, isMade } of gained) {
      if (isMade && recorded.includes(path)) continue;
      // A request cannot declare a device as shared. So no other VM may write to it, even if that one shares
      // it.
      const users = needsLease(path) ? found.write : found.own;
      const description = users.get(path);
      const owner = description === undefined
        ? await owners.recorded(path, vm, isMade && isPreliminary)
        : { description, isVm: true };
      const clone = found.base.get(path);
      if (owner !== undefined) refuse(field, belongsTo(path, owner));
      else if (mayBeBases?.includes(path)) continue;
      else if (clone !== undefined) refuse(field, baseOfClone(path, clone));
      else if (found.read.has(path)) {
        refuse(
          field,
          msg`disk "${path}" is read by ${found.read.get(path)}; it can only be shared as readonly`,
        );
      }
    }
    // If another host gives it a writer at this instant, QEMU's locks keep the two guests from running
    // together.
    for (const { field, path } of read) {
      // A VM that is deleting the disk has its record, too.
      const writer = found.write.get(path) ?? (await owners.recorded(path, vm))?.description;
      if (writer === undefined || mayBeBases?.includes(path)) continue;
      refuse(field, msg`disk "${path}" is written by ${writer}; make it readonly there first`);
    }
    return obstacles;
  }

  /**
   * Those of the disks that other VMs may have by other paths, and devices that seem to be in use.
   * @param isRestored whether the VM had the disks before
   */
  async #aliased(disks: readonly GainedDisk[], isRestored: boolean): Promise<readonly DefinitionObstacle[]> {
    const obstacles: DefinitionObstacle[] = [];
    for (const { field, path } of disks) {
      try {
        if (diskRef(path).inFilePool) await this.#o.storage.files.requireSoleName(path);
        else if (!isRestored) await this.#o.storage.paths.requireUnusedDevice(path);
      } catch (error) {
        if (!(error instanceof VirtxError) || !["invalid", "storage", "conflict"].includes(error.kind)) {
          throw error;
        }
        obstacles.push({ code: error.code, ...fieldIssue(field, error.detail) });
      }
    }
    return obstacles;
  }

  /** Those of the existing files that are in a pool which takes no disks. The driver refuses new ones. */
  async #unlocked(disks: readonly GainedDisk[]): Promise<readonly DefinitionObstacle[]> {
    const obstacles: DefinitionObstacle[] = [];
    for (const { field, path } of disks.filter(({ path }) => diskRef(path).inFilePool)) {
      try {
        await onStorage(msg`Cannot use disk "${path}"`, () => this.#o.storage.pools.requireSharedLocks(path));
      } catch (error) {
        if (
          !(error instanceof VirtxError) || !["pool_locks_failed", "pool_backups_only"].includes(error.code)
        ) throw error;
        obstacles.push({ code: error.code, ...fieldIssue(field, error.detail) });
      }
    }
    return obstacles;
  }

  /** The result in the form of the API. */
  verdict(
    { obstacles, warnings, effects }:
      & Pick<CheckedDefinition, "obstacles" | "warnings">
      & Pick<DefinitionVerdict, "effects">,
  ): DefinitionVerdict {
    const { monitor, inventory } = this.#o;
    return {
      host: monitor.uuid,
      name: inventory.host(monitor.uuid)?.def.name ?? monitor.uuid,
      fits: obstacles.length === 0,
      obstacles: obstacles.map(plainIssue),
      warnings,
      ...effects && { effects },
    };
  }

  /** A CPU model that libvirt on this host does not know. */
  *#cpuModel(def: Vmdef, old: Vmdef | undefined): Generator<DefinitionObstacle> {
    const { capabilities } = this.#o.monitor.context(def.firmware);
    if (capabilities === undefined) return; // libvirt's test driver returns none
    const { model } = def.cpudef;
    const { knownCpuModels } = capabilities;
    const known = [...CPU_MODES, ...knownCpuModels];
    // A domain of another tool may leave the model to QEMU.
    const isKnown = model === "" || model === old?.cpudef.model || known.includes(model);
    if (knownCpuModels.size > 0 && !isKnown) {
      const message = msg`libvirt on this host has no CPU model ${safe(JSON.stringify(model))}${
        safe(didYouMean(model, known))
      }`;
      yield { code: "invalid", field: "vmdef.cpudef.model", ...withFields("message", message) };
    }
  }

  /** More vCPUs than the machine type or the accelerator can have. */
  *#manyVcpus(vm: string, def: Vmdef, old: Vmdef | undefined): Generator<DefinitionObstacle> {
    const { monitor } = this.#o, { machine, cpudef } = def;
    const { arch, domainType } = monitor.context(def.firmware);
    if (arch !== "x86_64" || vcpus(cpudef) <= Math.max(XAPIC_VCPUS_MAX, old ? vcpus(old.cpudef) : 0)) return;
    const type = machine || machineInXml(monitor.domain(vm)?.xml) || "q35";
    if (chipsetOf(type) === "q35" && domainType === "kvm") return;
    const needed = domainType === "kvm" ? msg`the machine type q35, not ${safe(type)}` : msg`KVM`;
    yield {
      code: "invalid",
      field: "vmdef.cpudef",
      ...withFields("message", msg`more than ${XAPIC_VCPUS_MAX} vCPUs need ${needed}`),
    };
  }

  /** Why the VM cannot start on this host, now or ever. It may start on others. */
  *#capacity(def: Vmdef, guestMiB: number): Generator<FieldIssue> {
    const { monitor, inventory, startCheck } = this.#o;
    const { arch, capabilities, domainType } = monitor.context(def.firmware);
    if (
      isWindows(def.os) && domainType === "kvm" && capabilities?.enlightenments?.has("relaxed") === false
    ) {
      yield fieldIssue(
        "vmdef.os",
        msg`KVM on this host offers no Hyper-V enlightenments, so Windows runs slower`,
      );
    }
    const { model } = def.cpudef;
    // arm64 has no host-model, which is the default. With KVM, the fallback is the host's own CPU.
    const isUsualOnArm = arch === "aarch64" && model === "host-model";
    const isReplaced = CPU_MODES.includes(model) && model !== FALLBACK_CPU_MODE && !isUsualOnArm;
    if (isReplaced && capabilities?.cpuModes.has(model) === false) {
      const message = msg`this host cannot give a guest the CPU ${safe(model)}: here it gets ${
        safe(FALLBACK_CPU_MODE)
      }`;
      yield fieldIssue("vmdef.cpudef.model", message);
    }
    const [tooMany] = startCheck.vcpus(def);
    if (tooMany) {
      yield {
        ...tooMany,
        ...withFields(
          "message",
          coded("cannot_start", msg`it cannot start here: ${messageAt(tooMany, "message")}`),
        ),
      };
    } else if (
      capabilities && arch === "x86_64" && def.cpudef.cores * def.cpudef.threads > SOCKET_VCPUS_MAX
    ) {
      const message = msg`with more than ${SOCKET_VCPUS_MAX} vCPUs per socket, QEMU 9 and later only start
        machine types from 8.1 on; more sockets avoid that`;
      yield fieldIssue("vmdef.cpudef", message);
    }
    const host = inventory.host(monitor.uuid);
    if (host === undefined || countedMiB(def) === 0) return;
    const headroom = Math.max(0, headroomOf(host.resources, def.memory.hp));
    const what = def.memory.hp ? "hugepages" : "memory";
    const [tooLarge] = startCheck.totalMemory(def);
    if (tooLarge) {
      yield {
        ...tooLarge,
        ...withFields(
          "message",
          coded("cannot_start", msg`it can never start here: ${messageAt(tooLarge, "message")}`),
        ),
      };
    } else if (def.memory.total - guestMiB > headroom) {
      const message = msg`this host has only ${floorSize(headroom)} of ${safe(what)} left for VMs now`;
      yield fieldIssue("vmdef.memory.total", message);
    }
  }

  /** The new needs of the VM that this host does not meet now. */
  async #unequipped(vm: string, def: Vmdef, old: Vmdef | undefined): Promise<readonly FieldIssue[]> {
    const needs = (
      def: Vmdef,
    ): string[] => [...needsIn(def), ...platformNeeds(def).filter((need) => !isAboutQemu(need))];
    const had = old === undefined ? [] : needs(old);
    const lacks = await this.#o.equipment.lacks(needs(def).filter((need) => !had.includes(need)), vm);
    return lacks.map((lack) =>
      fieldIssue(
        fieldOfNeed(lack.need),
        coded("cannot_start", msg`it cannot start here now: ${messageAt(lack, "message")}`),
      )
    );
  }

  async #networks(def: Vmdef): Promise<readonly FieldIssue[]> {
    const issues = await this.#o.startCheck.networks(def);
    return issues.map((issue) =>
      fieldIssue(
        issue.field,
        coded("cannot_start", msg`it cannot start here: ${messageAt(issue, "message")}`),
      )
    );
  }
}

/** A disk that a VM would get for itself, and the field that requests it. */
interface GainedDisk {
  readonly field: string;
  readonly path: string;
  /** Whether the disk will be created. */
  readonly isMade: boolean;
}

function gainedDisks(def: Vmdef, old: Vmdef | undefined, { provision }: DiskPlan): readonly GainedDisk[] {
  const had = new Set(old && allDisks(old).filter(({ readonly }) => !readonly).map(({ path }) => path));
  const made = new Set(provision.map(({ disk }) => disk.path));
  return namedDisks(def).filter(([, disk]) =>
    made.has(disk.path) || (isExclusive(disk) && !had.has(disk.path))
  )
    .map(([name, { path }]) => ({ field: `${name}.path`, path, isMade: made.has(path) }));
}

/** The existing disks that a VM would get as read-only ones. */
function newlyRead(def: Vmdef, old: Vmdef | undefined, { provision }: DiskPlan): readonly GainedDisk[] {
  const others = new Set(
    [...old ? allDisks(old) : [], ...provision.map(({ disk }) => disk)].map(({ path }) => path),
  );
  return namedDisks(def).filter(([, { path, readonly }]) => readonly && !others.has(path))
    .map(([name, { path }]) => ({ field: `${name}.path`, path, isMade: false }));
}

/**
 * New disks that are another disk of the same VM by a second path. The guest would take them for two, and
 * destroy one when it formats the other.
 */
function* doubledLuns(
  storage: Pick<Storage, "paths">,
  def: Vmdef,
  gained: readonly GainedDisk[],
): Generator<DefinitionObstacle> {
  const isGained = (path: string) => gained.some((disk) => disk.path === path);
  const seen = allDisks(def).map(({ path }) => path).filter((path) => needsLease(path) && !isGained(path));
  for (const { field, path } of gained.filter(({ path }) => needsLease(path))) {
    const name = storage.paths.worldWideName(path);
    const twin = name && seen.find((other) => namesOverlap(name, storage.paths.worldWideName(other) ?? ""));
    seen.push(path);
    if (!twin) continue;
    yield {
      code: "invalid",
      field,
      ...withFields("message", msg`disk "${path}" is on the same LUN as disk "${twin}"; remove one`),
    };
  }
}

/** Problems of new disks with the free space. */
interface Room {
  readonly obstacles: readonly DefinitionObstacle[];
  readonly warnings: readonly FieldIssue[];
}

/**
 * Compares the size of new disks with the free space below a mount point: thick disks and copies need it at
 * once, thin ones later.
 */
async function storageRoom(
  made: readonly PlannedDisk[],
  def: Vmdef,
  pool: DiskPool,
  free: number,
  promised: number,
): Promise<Room> {
  const none = { obstacles: [], warnings: [] };
  const atOnce = made.reduce((sum, planned) => sum + initialMiB(planned), 0);
  const available = Math.max(0, free - promised);
  const freeText = describeFree(free, promised, msg` below ${safe(pool.path)}`);
  const first = atOnce > available ? made.find((planned) => initialMiB(planned) > 0) : made[0];
  const field = `${namedDisks(def).find(([, { path }]) => path === first?.disk.path)?.[0]}.size`;
  if (atOnce > available) {
    const disks = made.some(({ copiedMiB }) => copiedMiB) ? msg`the new disks` : msg`thick disks`;
    const hint = await pool.trashHint?.() ?? "";
    const message = msg`${disks} need ${ceilSize(atOnce)} at once, but ${freeText}${hint}`;
    return { obstacles: [{ code: "no_space", field, ...withFields("message", message) }], warnings: [] };
  }
  const most = made.reduce((sum, { disk }) => sum + disk.size, 0);
  if (most <= available) return none;
  const message = msg`the new disks can grow to ${ceilSize(most)}, but ${freeText}`;
  return { obstacles: [], warnings: [fieldIssue(field, message)] };
}

/** Warns about new thick disks on ZFS, which accepts a preallocation and allocates nothing. */
function unreservedDisks(def: Vmdef, old: Vmdef | undefined, pools: Storage["pools"]): readonly FieldIssue[] {
  const before = new Set(old === undefined ? [] : allDisks(old).map(({ path }) => path));
  const message = msg`a thick disk reserves no space on ZFS; give its dataset a reservation instead`;
  return namedDisks(def)
    .filter(([, { path, prov }]) => prov === DiskProvisioning.thick && !before.has(path))
    .filter(([, { path }]) => pools.typeOf(path) === "zfs")
    .map(([field]) => fieldIssue(`${field}.prov`, message));
}

/** Warns about new LUNs with a `prov`, which the prototype would have wiped. */
function unwipedLuns(def: Vmdef, old: Vmdef | undefined): readonly FieldIssue[] {
  const before = new Set(old === undefined ? [] : allDisks(old).map(({ path }) => path));
  return namedDisks(def).flatMap(([field, disk]) => {
    const message = before.has(disk.path) || disk.prov === DiskProvisioning.none
      ? undefined
      : unwiped([disk]);
    return message === undefined ? [] : [fieldIssue(`${field}.prov`, message)];
  });
}
