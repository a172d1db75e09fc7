// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname } from "node:path/posix";
import { isDeepStrictEqual } from "node:util";
import type * as z from "zod";
import type { VmEntry } from "../../cluster/inventory/inventory.ts";
import type { User } from "../../model/access/principal.ts";
import type { Quota } from "../../model/api.gen.ts";
import { backupRuleOf } from "../../model/storage/backup.ts";
import { DiskManagement } from "../../model/enums.ts";
import { isNotFound, VirtxError } from "../../model/error.ts";
import { unknownVm } from "../../model/error_texts.ts";
import { ENVIRONMENT_CD, isImportedCd } from "../../model/storage/ova.ts";
import type { SnapshotOptions } from "../../model/storage/snapshot.ts";
import {
  allDisks,
  type Disk,
  isWritten,
  ownsStorage,
  vcpus,
  type VmCreateOptions,
  type Vmdef,
  type VmUpdateOptions,
} from "../../model/vm.ts";
import { LIMITED } from "../../model/access/scope_text.ts";
import { isInScope, type VmAmounts, type VmScope } from "../../model/access/vm_scope.ts";
import { forEachConcurrently } from "../../std/concurrently.ts";
import type { Owners, OwnersOf } from "../../access/team_members.ts";
import {
  type Admitted,
  type Amounts,
  type Claim,
  type ExclusiveClaim,
  QuotaClaims,
  type TeamClaims,
} from "./quota_claims.ts";
import type { Input, Operation, OperationHandler, Transfer } from "./operation.ts";
import { type SnapshotReader, SnapshotSpace } from "./snapshot_space.ts";
import { quotaExceeded } from "../../model/access/quota_error.ts";
import { msg, safe } from "../../model/message.ts";
import { type DiskSizes, diskUse, type ScopeDisks, totalMiB, withVmDisks } from "./disk_use.ts";
import { idempotencyOf } from "./tracked_input.ts";

/** How many definitions are read at a time. */
const CONCURRENCY = 16;
const FILES = "images and uploads";

const NOTHING: Amounts = { vms: 0, vcpus: 0, memory: 0, disk: 0 };
const AMOUNTS = Object.keys(LIMITED) as (keyof Amounts)[];

export interface TokenLimitsOptions {
  /** All VMs of the cluster. */
  readonly vms: () => Iterable<VmEntry>;
  /** Reads a definition, with the sizes of its disks. */
  readonly definitionOf: (vm: VmEntry) => Promise<Vmdef>;
  readonly snapshotsOf: SnapshotReader;
  /** Whether a disk quota counts snapshots. One that 0.3 has stored does not. */
  readonly countsSnapshots: (holder: QuotaHolder) => boolean;
  /** The virtual size of a disk, or 0 if this host does not find it. */
  readonly sizeMiB: (path: string) => Promise<number>;
  readonly ownersOf: OwnersOf;
  readonly teamClaims?: TeamClaims | undefined;
  /** The uploaded files of these owners by path, and their images by name, in MiB. */
  readonly transferred: (owners: Owners) => Promise<ReadonlyMap<string, number>>;
  /** The size of the backups that were charged to a scope. */
  readonly backupsMiB: (scope: VmScope) => Promise<number>;
  /** Whether the host of a VM can charge a backup to a quota. Only a secured one can. */
  readonly chargesBackups: (vm: string) => boolean;
  /** False also if the operation's host does not answer, so that it does not stop the team. */
  readonly isRunning: (operation: string) => Promise<boolean>;
  /** The disks that VMs of the scope have left behind. Some may be attached again. */
  readonly ownedDisks: (
    scope: VmScope,
  ) => Promise<readonly { readonly path: string; readonly sizeMiB: number }[]>;
}

/** A token, or a user of a group or a team. */
export type QuotaHolder = Pick<User, "name" | "group" | "team" | "scope">;

interface LimitedScope extends VmScope {
  /** Whether snapshots are free, and therefore cannot be taken. */
  readonly ignoresSnapshots: boolean;
  readonly owners: Owners;
  /** Taken before the VMs: a change that ends while those are read would be in neither list. */
  readonly claims: readonly Claim[];
}

/** How much of a quota is used. */
export type QuotaUse = Pick<Quota, "used" | "space">;

/** A VM as a request would leave it. */
export interface DefinedVm {
  /** Empty for a new one. */
  readonly uuid: string;
  readonly def: Vmdef;
  /** The recorded sizes of the existing disks that it gets, in MiB by path. */
  readonly sizes: ReadonlyMap<string, number>;
  /** Whether it replaces the VM with that UUID, whose storage is deleted. */
  readonly isSuccessor?: boolean;
  /** Whether it comes back from the trash. */
  readonly isRestored?: boolean;
  /** What the snapshots hold that come back with it. */
  readonly snapshotsMiB?: number | undefined;
  /** The paths of the disks that an undo moves to the trash. */
  readonly replaced?: readonly string[];
}

/** A change of a VM, with the real sizes of its disks. */
interface VmChange extends DefinedVm {
  readonly moved: Transfer;
  readonly deletesStorage: boolean;
  /** Whether the VM may have a guest while it is changed. */
  readonly isLive: boolean;
}

type Definitions = ReadonlyMap<VmEntry, Vmdef>;

/**
 * Keeps the VMs of a token or a team within its limits. What a change adds counts from its beginning; see
 * {@link QuotaClaims}. Without a team, changes at several hosts or in the background can exceed a limit
 * together. No VM can be started then.
 */
export class TokenLimits {
  readonly #o: TokenLimitsOptions;
  readonly #claims: QuotaClaims;
  readonly #snapshots: SnapshotSpace;
  /** Their last measured size, by the limits of a scope. */
  readonly #backups = new WeakMap<VmAmounts, number>();
  /** An entry is replaced when the definition of its VM changes. */
  readonly #definitions = new WeakMap<VmEntry, Vmdef>();

  constructor(options: TokenLimitsOptions) {
    this.#o = options;
    this.#claims = new QuotaClaims(options.teamClaims, options.isRunning);
    this.#snapshots = new SnapshotSpace(options.snapshotsOf);
  }

  /**
   * What counts towards the limits of a scope. Disks are only measured if they are limited.
   * @param countsFiles whether images and uploads count
   */
  async usage(holder: QuotaHolder, countsFiles: boolean): Promise<QuotaUse> {
    const scope = this.#scopeOf(holder);
    const vms = this.#vmsIn(scope);
    const used = {
      vms: vms.length,
      vcpus: sum(vms.values().map((vm) => vm.vcpus)),
      memory: sum(vms.values().map((vm) => vm.memory ?? 0)),
    };
    if (scope.limits?.disk === undefined) return { used };
    const { disks, snapshots, backups, unmeasured } = await this.#space(scope, false);
    const images = countsFiles ? await this.#storedMiB(scope, {}) : 0;
    return {
      used: { ...used, disk: disks + snapshots + backups + images },
      space: {
        disks,
        snapshots,
        ...backups > 0 && { backups },
        images,
        unmeasured,
        ...scope.ignoresSnapshots && { ignoressnapshots: true },
      },
    };
  }

  /** The names of a holder's VMs with a disk whose size cannot be read now, and therefore does not count. */
  async unsized({ scope = {} }: QuotaHolder): Promise<readonly string[]> {
    if (scope.limits?.disk === undefined) return [];
    const vms = this.#vmsIn(scope);
    const definitions = await this.#read(vms, true, scope.limits);
    return [...definitions.values()].filter((def) => !this.#isSized(def)).map(({ name }) => name).sort();
  }

  /**
   * Answers a request, unless that would exceed a limit of its user.
   * @throws VirtxError limit_exceeded; what reading definitions throws
   */
  answer<Query extends z.ZodObject, Body extends z.ZodType>(
    operation: Operation<Query, Body>,
    input: Input<Query, Body>,
    handler: OperationHandler<Query, Body>,
    defined: DefinedVm | undefined,
  ): Response | Promise<Response> {
    const { starts = false, backsUp = false, snapshot, transfer } = operation;
    const { uuid, body, exchange: { principal: user } } = input;
    if (user?.kind !== "user" || user.scope?.limits === undefined) return handler(input);
    const scope = this.#scopeOf(user);
    if (typeof starts === "function" ? starts(input) : starts) {
      return this.#require(scope, uuid)
        .then(() => this.answer({ ...operation, starts: false }, input, handler, defined));
    }
    const { exchange } = input;
    const admitting = (admit: (scope: LimitedScope) => Promise<Admitted>): Promise<Response> =>
      this.#claims.answer(user, exchange, (claims) => admit({ ...scope, claims }), backsUp);
    const exclusive = (kind: ExclusiveClaim["kind"]): Omit<ExclusiveClaim, "leftMiB"> => {
      const idempotency = idempotencyOf(input);
      return { kind, request: idempotency && `${idempotency.key} ${idempotency.fingerprint}` };
    };
    const moved = transfer?.(input) ?? {};
    if (scope.limits?.disk !== undefined) {
      if (snapshot && scope.ignoresSnapshots) {
        throw uncounted("a snapshot", "; it does once an administrator has changed that limit");
      }
      if (snapshot) {
        return admitting(async (scope) => ({
          claim: {
            kind: "snapshot",
            uuid,
            sizeMiB: await this.#requireSnapshot(scope, uuid, snapshot(input)),
          },
          answer: () => handler(input),
        }));
      }
      if (backsUp) {
        if (!this.#o.chargesBackups(uuid)) throw uncounted("a backup", " until the VM's host is secured");
        // Only the VM's host can tell how large the backup will be.
        const backUp = (quotaMiB: number): Response | Promise<Response> => {
          exchange.backupQuotaMiB = quotaMiB;
          return handler(input);
        };
        return admitting((scope) => this.#admitAlone(scope, exclusive("backup"), {}, backUp));
      }
      const store = (quotaMiB: number): Response | Promise<Response> => handler({ ...input, quotaMiB });
      if (moved.addsImage && user.team !== undefined) {
        return admitting((scope) => this.#admitAlone(scope, exclusive("image"), moved, store));
      }
      if (moved.upload || moved.addsImage) {
        const { path = "", bytes = 0 } = moved.upload ?? {};
        const sizeMiB = Math.ceil((bytes || 1) / 2 ** 20);
        return admitting(async (scope) => {
          const leftMiB = await this.#requireSpace(scope, sizeMiB, moved);
          return { claim: { kind: "file", path, sizeMiB }, answer: () => store(leftMiB) };
        });
      }
      if (
        defined &&
        allDisks(defined.def).some((cd) => isImportedCd(cd) && !cd.source?.endsWith(`/${ENVIRONMENT_CD}`))
      ) {
        throw uncounted("an imported CD", "; pass --cdrom none, or add the CD as an image and name that");
      }
    }
    if (defined === undefined) return handler(input);
    return admitting(async (scope) => {
      const { uuid, def, sizes } = defined;
      const { apply, deletestorage = false } = Object(body) as Partial<VmUpdateOptions>;
      const definition = scope.limits?.disk === undefined ? def : await this.#measured(def, sizes);
      const after = await this.#require(scope, uuid, {
        ...defined,
        def: definition,
        isLive: apply !== undefined,
        deletesStorage: deletestorage || defined.isSuccessor === true,
        moved,
      });
      const isNew = uuid === "";
      if (isNew) exchange.newVm ??= (Object(body) as Partial<VmCreateOptions>).uuid || crypto.randomUUID();
      return {
        claim: { kind: "vm", uuid: exchange.newVm ?? uuid, isNew, name: definition.name, after },
        answer: () => handler(input),
      };
    });
  }

  #scopeOf(holder: QuotaHolder): LimitedScope {
    const isLimited = holder.scope?.limits?.disk !== undefined;
    return {
      ...holder.scope,
      ignoresSnapshots: isLimited && !this.#o.countsSnapshots(holder),
      owners: this.#o.ownersOf(holder),
      claims: this.#claims.local(holder.name),
    };
  }

  /** Admits a backup or an image, unless another is being written. @throws VirtxError conflict */
  async #admitAlone(
    scope: LimitedScope,
    { kind, request }: Omit<ExclusiveClaim, "leftMiB">,
    moved: Transfer,
    answer: (leftMiB: number) => Response | Promise<Response>,
  ): Promise<Admitted> {
    const running = scope.claims.filter((other): other is ExclusiveClaim => other.kind === kind);
    if (running.some((other) => request === undefined || other.request !== request)) {
      throw new VirtxError(
        "conflict",
        msg`The last ${safe(kind)} is still running, and a disk quota allows one at a time`,
      );
    }
    // A repeated request must not fail because its first one has taken the rest.
    const leftMiB = running[0]?.leftMiB ?? await this.#requireSpace(scope, 1, moved);
    return { claim: { kind, request, leftMiB }, answer: () => answer(leftMiB) };
  }

  /** Returns the MiB that a new snapshot takes. @throws VirtxError limit_exceeded */
  async #requireSnapshot(scope: LimitedScope, uuid: string, options: SnapshotOptions): Promise<number> {
    const { definitions, disks, snapshots, backups } = await this.#space(scope, false);
    const [vm, def] = definitions.entries().find(([vm]) => vm.uuid === uuid) ?? [];
    if (!vm || !def) throw unknownVm(uuid, "take a snapshot of");
    const sizeMiB = await this.#snapshots.next(vm, def, options);
    requireRoom(scope, sizeMiB, { disks, snapshots, backups, [FILES]: await this.#storedMiB(scope, {}) });
    return sizeMiB;
  }

  /** Returns the MiB that are left of the disk quota. @throws VirtxError limit_exceeded */
  async #requireSpace(scope: LimitedScope, mib: number, moved: Transfer = {}): Promise<number> {
    // An upload has many parts, and each would ask the hosts of all VMs.
    const { disks, snapshots, backups } = await this.#space(scope, moved.upload !== undefined);
    return requireRoom(scope, mib, {
      disks,
      snapshots,
      backups,
      [FILES]: await this.#storedMiB(scope, moved),
    });
  }

  async #backupsMiB(scope: LimitedScope, mayBeOld: boolean): Promise<number> {
    const { limits = {} } = scope;
    const sizeMiB = (mayBeOld ? this.#backups.get(limits) : undefined) ?? await this.#o.backupsMiB(scope);
    this.#backups.set(limits, sizeMiB);
    return sizeMiB;
  }

  /** The meter: the MiB of a scope's disks, attached or not, and of their snapshots and backups. */
  async #space(scope: LimitedScope, mayBeOld: boolean, known?: Definitions) {
    const definitions = known ?? await this.#read(this.#vmsIn(scope), mayBeOld, scope.limits ?? {});
    const left = await this.#o.ownedDisks(scope);
    const scopeDisks = this.#disksOf(definitions, new Map(left.map(({ path, sizeMiB }) => [path, sizeMiB])));
    const { attached, detached } = diskUse(scopeDisks);
    return {
      definitions,
      scopeDisks,
      disks: attached + detached + this.#claimedDisksMiB(scope, definitions),
      detached,
      backups: await this.#backupsMiB(scope, mayBeOld),
      ...await this.#snapshotsOf(scope, definitions, mayBeOld),
    };
  }

  #vmsIn(scope: VmScope): readonly VmEntry[] {
    return [...this.#o.vms()].filter((vm) => isInScope(vm, scope));
  }

  #disksOf(definitions: Definitions, left: DiskSizes = new Map()): ScopeDisks {
    const attached = definitions.entries().map(([vm, def]) => [vm.uuid, sizesOf(def)] as const);
    return { attached: new Map(attached), left };
  }

  /** What the changes under way add to the disks of these VMs, or make for new ones. */
  #claimedDisksMiB({ claims }: LimitedScope, definitions: ReadonlyMap<VmEntry, Vmdef>): number {
    const has = new Map(definitions.entries().map(([vm, def]) => [vm.uuid, amountsOf(def)]));
    const total = (amounts: ReadonlyMap<string, Amounts>): number =>
      sum(amounts.values().map(({ disk }) => disk));
    return total(withClaims(has, claims)) - total(has);
  }

  async #snapshotsOf(
    scope: LimitedScope,
    definitions: ReadonlyMap<VmEntry, Vmdef>,
    mayBeOld: boolean,
  ): Promise<{ readonly snapshots: number; readonly unmeasured: readonly string[] }> {
    if (scope.ignoresSnapshots) return { snapshots: 0, unmeasured: [] };
    const own = new Set(definitions.keys().map(({ uuid }) => uuid));
    const coming = sum(
      scope.claims.values().map((claim) =>
        claim.kind === "snapshot" && own.has(claim.uuid) ? claim.sizeMiB : 0
      ),
    );
    const { sizeMiB, unmeasured } = await this.#snapshots.measure(definitions, mayBeOld);
    return { snapshots: sizeMiB + coming, unmeasured };
  }

  /** A user's other images and uploads. An upload does not count against what is made from it. */
  async #storedMiB({ owners, claims }: LimitedScope, { source, upload }: Transfer): Promise<number> {
    const arriving = claims.filter((claim) => claim.kind === "file");
    const sizes = new Map(await this.#o.transferred(owners));
    for (const { path, sizeMiB } of arriving) sizes.set(path, Math.max(sizeMiB, sizes.get(path) ?? 0));
    const isOther = (path: string) => path !== upload?.path && !(source && dirname(path) === dirname(source));
    return sum(sizes.entries().filter(([path]) => isOther(path)).map(([, size]) => size));
  }

  /**
   * @param uuid empty for a new VM
   * @param change undefined for a start
   * @returns what the VM is to count with while it changes
   */
  async #require(scope: LimitedScope, uuid: string, change?: VmChange): Promise<Amounts> {
    const { def: definition, isLive = false, isRestored = false } = change ?? {};
    const { limits = {} } = scope;
    const vms = this.#vmsIn(scope);
    const needsDefinitions = limits.memory !== undefined || limits.disk !== undefined;
    // Disks can grow without a new definition.
    const mayBeOld = definition === undefined || limits.disk === undefined;
    const definitions = needsDefinitions
      ? await this.#read(vms, mayBeOld, limits)
      : new Map<VmEntry, Vmdef>();
    const has = (vm: VmEntry): Amounts => {
      const known = definitions.get(vm);
      return { ...NOTHING, ...known && amountsOf(known), vms: 1, vcpus: vm.vcpus };
    };
    const changed = vms.find((vm) => vm.uuid === uuid);
    const rule = definition && !isRestored ? backupRuleOf(definition.custom) : undefined;
    const ruleBefore = changed && backupRuleOf(definitions.get(changed)?.custom ?? []);
    if (limits.disk !== undefined && rule !== undefined && !isDeepStrictEqual(rule, ruleBefore)) {
      throw uncounted("scheduled backups", "; back up on demand, or ask an administrator for a backup job");
    }
    const before = changed ? has(changed) : NOTHING;
    const after = definition ? amountsOf(definition, changed && definitions.get(changed)) : before;
    // A guest can keep what it has, and the definition would no longer count that.
    const kept = (["vcpus", "memory"] as const).find((what) =>
      limits[what] !== undefined && after[what] < before[what]
    );
    // A VM that is off now may be starting, so only a request that needs it to be off is safe.
    if (isLive && kept !== undefined) {
      const why = msg`your token has a ${
        safe(kept === "memory" ? kept : "vCPU")
      } quota, so a VM can only shrink while it is off, without
          --apply`;
      throw new VirtxError("limit_exceeded", msg`This is not allowed: ${why}`);
    }
    const others = withClaims(new Map(vms.map((vm) => [vm.uuid, has(vm)])), scope.claims);
    others.delete(uuid);
    for (const what of AMOUNTS.filter((what) => what !== "disk")) {
      const limit = limits[what];
      const requested = after[what] - before[what];
      if (limit === undefined || definition && requested <= 0) continue;
      const ofVms = before[what] + sum(others.values().map((amounts) => amounts[what]));
      if (ofVms + requested > limit) throw quotaExceeded(what, { limit, requested, used: { ofVms } });
    }
    if (limits.disk === undefined) return after;
    const withoutOwn = {
      ...scope,
      claims: scope.claims.filter((claim) => claim.kind !== "vm" || claim.uuid !== uuid),
    };
    if (change) {
      const requested = await this.#requireDisks(withoutOwn, definitions, change);
      return { ...after, disk: Math.max(after.disk, before.disk + requested) };
    }
    // Detached disks, snapshots, backups, images and uploads keep their space, but never prevent a start.
    const { attached } = diskUse(this.#disksOf(definitions));
    requireRoom(scope, 0, { disks: attached + this.#claimedDisksMiB(withoutOwn, definitions) });
    return after;
  }

  /** Returns the MiB by which a change moves the meter. @throws VirtxError limit_exceeded */
  async #requireDisks(scope: LimitedScope, definitions: Definitions, change: VmChange): Promise<number> {
    const { uuid, def, moved, deletesStorage, replaced = [], snapshotsMiB = 0 } = change;
    const { scopeDisks, disks, detached, snapshots, backups } = await this.#space(scope, false, definitions);
    const [vm, old] = definitions.entries().find(([vm]) => vm.uuid === uuid) ?? [];
    const sizes = sizesOf(def, old);
    const leaving = (old ? allDisks(old) : []).filter((disk) => isCounted(disk) && !sizes.has(disk.path));
    // Snapshots follow a disk that moves, and end with a VM that is replaced.
    const isMoved = ({ path }: Disk): boolean =>
      allDisks(def).some((disk) => disk.source === path && !disk.backup);
    const retained = vm && !change.isSuccessor && !scope.ignoresSnapshots
      ? await this.#snapshots.retaining(vm, leaving.filter((disk) => !isMoved(disk)))
      : { paths: [], sizeMiB: 0 };
    const isFreed = (disk: Disk): boolean =>
      ownsStorage(disk) && (deletesStorage || replaced.includes(disk.path)) &&
      !retained.paths.includes(disk.path);
    const before = diskUse(scopeDisks);
    const after = diskUse(
      withVmDisks(scopeDisks, uuid, sizes, leaving.filter(isFreed).map(({ path }) => path)),
    );
    const requested = after.attached + after.detached - before.attached - before.detached + retained.sizeMiB +
      (scope.ignoresSnapshots ? 0 : snapshotsMiB);
    if (requested <= 0) return requested;
    requireRoom(scope, requested, {
      "disks": disks - detached,
      "detached disks": detached,
      snapshots,
      backups,
      [FILES]: await this.#storedMiB(scope, moved),
    });
    return requested;
  }

  /** A definition whose existing disks have their real sizes, unless it enlarges them. */
  async #measured(def: Vmdef, recorded: ReadonlyMap<string, number> = new Map()): Promise<Vmdef> {
    const measure = async (disk: Disk): Promise<Disk> => {
      const { path, size } = disk;
      if (!isCounted(disk) || (size > 0 && !recorded.has(path))) return disk;
      return { ...disk, size: Math.max(size, recorded.get(path) ?? 0, await this.#o.sizeMiB(path)) };
    };
    const [osdisk = def.osdisk, ...disks] = await Promise.all(allDisks(def).map(measure));
    return { ...def, osdisk, disks };
  }

  /** A size is 0 if it cannot be read now. */
  #isSized(def: Vmdef): boolean {
    return allDisks(def).filter(isCounted).every(({ size }) => size > 0);
  }

  async #read(
    vms: readonly VmEntry[],
    mayBeOld: boolean,
    limits: VmAmounts,
  ): Promise<ReadonlyMap<VmEntry, Vmdef>> {
    const found = new Map<VmEntry, Vmdef>();
    await forEachConcurrently(CONCURRENCY, vms, async (vm) => {
      try {
        const told = (mayBeOld ? this.#definitions.get(vm) : undefined) ??
          await this.#o.definitionOf(vm);
        const definition = limits.disk === undefined ? told : await this.#measured(told);
        found.set(vm, definition);
        if (this.#isSized(definition)) this.#definitions.set(vm, definition);
      } catch (error) {
        if (isNotFound(error)) return; // it was deleted in the meantime
        throw VirtxError.wrap(
          error,
          msg`Cannot determine what VM "${vm.name}" has, which counts for your token's limits`,
        );
      }
    });
    return found;
  }
}

function sum(sizes: IteratorObject<number>): number {
  return sizes.reduce((total, size) => total + size, 0);
}

/** Returns the MiB that are left of the disk quota before a request. @throws VirtxError limit_exceeded */
function requireRoom({ limits }: VmScope, requested: number, used: Readonly<Record<string, number>>): number {
  const limit = limits?.disk ?? Infinity;
  const left = limit - sum(Object.values(used).values());
  if (requested <= left) return left;
  throw quotaExceeded(
    "disk",
    { limit, requested, used },
    used[FILES] ? msg`; [virtx image prune] deletes uploads` : "",
  );
}

/** Only CDs and shared read-only disks are free. */
function isCounted(disk: Disk): boolean {
  return disk.man === DiskManagement.managed || isWritten(disk);
}

function uncounted(what: string, remedy: string): VirtxError {
  const why = msg`your token has a disk quota, and ${safe(what)} would not count towards it${safe(remedy)}`;
  return new VirtxError("limit_exceeded", msg`This is not allowed: ${why}`);
}

/** What each VM has or is about to get, by its UUID. */
function withClaims(has: ReadonlyMap<string, Amounts>, claims: readonly Claim[]): Map<string, Amounts> {
  const amounts = new Map(has);
  for (const { uuid, after } of claims.filter((claim) => claim.kind === "vm")) {
    amounts.set(uuid, largest(after, amounts.get(uuid) ?? NOTHING));
  }
  return amounts;
}

function largest(one: Amounts, two: Amounts): Amounts {
  const all = { ...NOTHING };
  for (const what of AMOUNTS) all[what] = Math.max(one[what], two[what]);
  return all;
}

/** @param before the definition so far, for the sizes of disks that the new one does not state */
function sizesOf(definition: Vmdef, before?: Vmdef): DiskSizes {
  const earlier = new Map(before && allDisks(before).map(({ path, size }) => [path, size]));
  const disks = allDisks(definition).filter(isCounted);
  return new Map(disks.map(({ path, size }) => [path, Math.max(size, earlier.get(path) ?? 0)]));
}

/** @param before see {@link sizesOf} */
function amountsOf(definition: Vmdef, before?: Vmdef): Amounts {
  return {
    vms: 1,
    vcpus: vcpus(definition.cpudef),
    memory: definition.memory.total,
    disk: totalMiB(sizesOf(definition, before)),
  };
}
