// SPDX-License-Identifier: GPL-2.0-or-later
import type * as z from "zod";
import type { VmEntry } from "../../cluster/inventory/inventory.ts";
import { addWarning } from "../../http/warning.ts";
import { isHostFile } from "../../model/storage/disk_ref.ts";
import { parseBackupId } from "../../model/storage/backup.ts";
import { DiskDevice } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { imagePart, ISO_ROOT, isoNameIn } from "../../model/storage/image.ts";
import { isUuid } from "../../model/uuid.ts";
import { isBelow } from "../../model/paths.ts";
import type { User } from "../../model/access/principal.ts";
import {
  allDisks,
  type Disk,
  isProvisioned,
  isWritten,
  type VmBootOptions,
  type VmCreateOptions,
  type Vmdef,
} from "../../model/vm.ts";
import { isInScope, matchesPattern, type Scoped, type VmScope } from "../../model/access/vm_scope.ts";
import { ALWAYS_RESPONSIVE, type Responsive } from "../../posix/files.ts";
import { sourcesOf } from "../../vm/changes/copies.ts";
import { planUndo } from "../../vm/changes/undo_plan.ts";
import { isDiskInScope } from "../../vm/ownership/last_owners.ts";
import { scopePushedInto } from "../../model/access/teams.ts";
import type { StoredData } from "../../vm/ownership/stored_data.ts";
import { replacedIn } from "./dry_run.ts";
import { onStorage } from "./on_storage.ts";
import type { Input, Operation, OperationHandler, Transfer, TrashRequest } from "./operation.ts";
import { requireReservedKept } from "./reserved_settings.ts";
import type { SnapshotReader } from "./snapshot_space.ts";
import {
  type DefinedVm,
  type QuotaHolder,
  type QuotaUse,
  TokenLimits,
  type TokenLimitsOptions,
} from "./token_limits.ts";
import {
  definitionIn,
  isVisible,
  type KnownObjects,
  outOfScope,
  withBody,
  withScopeField,
  withScopeFieldInCustom,
} from "./token_scope.ts";
import { inOva, isEnvironmentFile, isImportedCd } from "../../model/storage/ova.ts";
import { uploadsOf } from "../../storage/images/uploads.ts";
import type { NetworkGrants } from "./network_grants.ts";
import { withoutNics } from "../../model/definition/without_nics.ts";
import { mention, msg, safe } from "../../model/message.ts";

/** Dependencies of {@link TokenGuard}. */
export interface TokenGuardOptions
  extends KnownObjects, Pick<TokenLimitsOptions, "chargesBackups" | "isRunning" | "ownersOf" | "teamClaims"> {
  /** Reads a definition, with the sizes of its disks. */
  readonly definitionOf: (vm: VmEntry) => Promise<Vmdef>;
  readonly snapshotsOf: SnapshotReader;
  /** Without it, data that has no VM is closed to scoped tokens. */
  readonly data?: StoredData | undefined;
  readonly storage?: Responsive | undefined;
  readonly grants: NetworkGrants;
  /** The teams, and the tokens and groups whose own scopes select VMs. */
  readonly teams: () => readonly User[];
  readonly countsSnapshots: (holder: QuotaHolder) => boolean;
}

/** A disk that a backup or the trash has recorded at this time, in UTC milliseconds. */
type RecordedDisk = Disk & { readonly recordedAt?: number };

interface KnownVms {
  vms(): Iterable<VmEntry>;
  vm(uuid: string): VmEntry | undefined;
}

/** Whether a start or a migration asks for more memory than a host has, which endangers all its guests. */
function ignoresMemory(body: unknown): boolean {
  const { ignore_memory, start } = Object(body) as Partial<VmBootOptions> & {
    readonly start?: VmBootOptions;
  };
  return ignore_memory === true || start?.ignore_memory === true;
}

/**
 * The one place that confines scoped tokens: to their VMs and quotas, and to data that they create, that
 * their VMs had, or that an administrator offers. An operation for operators that names none of these is
 * refused. Only the host that receives a request checks this.
 */
export class TokenGuard {
  readonly #o: TokenGuardOptions;
  readonly #limits: TokenLimits;

  constructor(options: TokenGuardOptions) {
    this.#o = options;
    this.#limits = this.#limitsFor(options.inventory);
  }

  #limitsFor(inventory: KnownVms): TokenLimits {
    const options = this.#o;
    return new TokenLimits({
      vms: () => inventory.vms(),
      definitionOf: options.definitionOf,
      snapshotsOf: options.snapshotsOf,
      chargesBackups: options.chargesBackups,
      isRunning: options.isRunning,
      ownersOf: options.ownersOf,
      teamClaims: options.teamClaims,
      countsSnapshots: options.countsSnapshots,
      sizeMiB: async (path) => await this.#ask((data) => data.sizeMiB(path)) ?? 0,
      transferred: async (owners) => await this.#ask((data) => data.transferred(owners)) ?? new Map(),
      backupsMiB: async (scope) =>
        await this.#ask((data) => data.backupsMiB(scope, (vm) => inventory.vm(vm))) ?? 0,
      ownedDisks: async (scope) =>
        await this.#ask((data) =>
          data.disks((disk) => {
            // The plan of a hand-over asks with the tags that its VMs would have.
            const vm = inventory.vm(disk.vm);
            return vm ? isInScope(vm, scope) : isDiskInScope(disk, scope);
          })
        ) ?? [],
    });
  }

  /** See {@link TokenLimits.usage}. */
  usage(holder: QuotaHolder, countsFiles: boolean): Promise<QuotaUse> {
    return this.#limits.usage(holder, countsFiles);
  }

  /**
   * The usage of a quota if these entries replaced those of their VMs, such as with other tags.
   * @returns also what {@link TokenLimits.unsized} does
   */
  async usageWith(
    holder: QuotaHolder,
    changed: readonly VmEntry[],
  ): Promise<QuotaUse & { readonly unsized: readonly string[] }> {
    const vms = new Map([...this.#o.inventory.vms(), ...changed].map((vm) => [vm.uuid, vm]));
    const limits = this.#limitsFor({ vms: () => vms.values(), vm: (uuid) => vms.get(uuid) });
    return { ...await limits.usage(holder, true), unsized: await limits.unsized(holder) };
  }

  /** Answers a request if its sender's scope allows it. @throws VirtxError denied, limit_exceeded */
  answer<Query extends z.ZodObject, Body extends z.ZodType>(
    operation: Operation<Query, Body>,
    input: Input<Query, Body>,
    handler: OperationHandler<Query, Body>,
  ): Response | Promise<Response> {
    const user = input.exchange.principal;
    if (user?.kind === "user" && user.role !== "admin" && ignoresMemory(input.body)) {
      throw new VirtxError("role_required", msg`Ignoring a host's lack of memory needs the admin role`);
    }
    if (!operation.transfer || user?.kind !== "user" || user.role === "admin") {
      return this.#inScope(operation, input, handler);
    }
    return this.#checkTransfer(user, operation.transfer(input)).then(() =>
      this.#inScope(operation, input, handler)
    );
  }

  /** Other files have no owner, and a URL could reach into the hosts' network. */
  async #checkTransfer(
    user: User,
    { source, deletesImage, hasXml, editsGuest }: Transfer,
  ): Promise<void> {
    if (editsGuest) throw new VirtxError("role_required", msg`Editing a guest's files needs the admin role`);
    if (hasXml) throw new VirtxError("role_required", msg`Importing domain XML needs the admin role`);
    const owners = this.#o.ownersOf(user);
    if (source !== undefined && !owners.some((owner) => source.startsWith(uploadsOf(owner)))) {
      const why =
        msg`Reading a URL or a file of the cluster needs the admin role; upload a file of your machine`;
      throw new VirtxError("role_required", why);
    }
    if (deletesImage === undefined) return;
    if (!owners.includes(await this.#ask((data) => data.imageOwner(deletesImage)) ?? "")) {
      throw new VirtxError(
        "role_required",
        msg`Deleting an image that you have not added needs the admin role`,
      );
    }
  }

  #inScope<Query extends z.ZodObject, Body extends z.ZodType>(
    operation: Operation<Query, Body>,
    input: Input<Query, Body>,
    handler: OperationHandler<Query, Body>,
  ): Response | Promise<Response> {
    const { access } = operation, user = input.exchange.principal;
    if (user?.kind !== "user" || user.scope === undefined || access === "public") return handler(input);
    const { scope } = user;
    if (scope.hosts && !isVisible(operation, input, scope.hosts, this.#o)) {
      throw outOfScope(scope, this.#o);
    }
    if (access === "viewer") return handler(input);
    const { performs } = operation;
    if (performs) return this.#asPerformed({ ...operation, performs }, input, handler, user, scope);
    const labelled = withScopeField(operation, input, scope);
    return this.#check(operation, labelled, user, scope).then(async (defined) => {
      const response = await this.#limits.answer(operation, labelled, handler, defined);
      const isKept = labelled !== input && input.uuid !== "" && response.ok &&
        !response.headers.has("warning");
      const warning = msg`the custom field "${safe(scope.custom?.name ?? "")}" is kept: your token needs it`;
      return addWarning(response, isKept ? warning : undefined);
    });
  }

  /** Checks a request, and then the create or update that it stands for. */
  async #asPerformed<Query extends z.ZodObject, Body extends z.ZodType>(
    operation: Operation<Query, Body> & Required<Pick<Operation<Query, Body>, "performs">>,
    input: Input<Query, Body>,
    handler: OperationHandler<Query, Body>,
    user: User,
    scope: VmScope,
  ): Promise<Response> {
    await this.#check(operation, input, user, scope);
    const first = await operation.performs(input);
    const labelled = first && "create" in first
      ? withScopeFieldInCustom(input, first.create.vmdef, scope)
      : input;
    const change = labelled === input ? first : await operation.performs(labelled);
    if (change === undefined) return await this.#limits.answer(operation, input, handler, undefined);
    const [path, uuid, body] = "create" in change
      ? ["/vms", "", change.create]
      : ["/vms/{uuid}", input.uuid, change.update];
    const { data: _, ...rest } = operation;
    const performed = { ...rest, path };
    const asked = { ...input, uuid, body: body as z.output<Body> };
    const defined = await this.#check(performed, asked, user, scope);
    const pinned = "update" in change && change.pinned;
    const checked = pinned ? withBody(labelled, (sent) => ({ ...Object(sent), ...pinned })) : labelled;
    return await this.#limits.answer(performed, asked, () => handler(checked), defined);
  }

  /** @returns the VM that the request defines, if any */
  async #check<Query extends z.ZodObject, Body extends z.ZodType>(
    { path, isOwn, data, transfer }: Operation<Query, Body>,
    input: Input<Query, Body>,
    user: User,
    scope: VmScope,
  ): Promise<DefinedVm | undefined> {
    const { inventory, hostUuid, definitionOf } = this.#o;
    const { uuid, body } = input;
    if (isOwn) {
      if (await isOwn(input, user)) return undefined;
      throw outOfScope(scope, this.#o);
    }
    const { host, clone_of, snapshot, ova, uuid: revived } = Object(body) as Partial<VmCreateOptions>;
    const named = data?.(input);
    if (named && "trash" in named) return await this.#checkTrash(user, scope, named, host || hostUuid);
    if (named) return void await this.#checkBackup(scope, uuid, named.backup);

    const vm = path.startsWith("/vms/{uuid}") ? this.#own(scope, inventory.vm(uuid)) : undefined;
    const def = definitionIn(body);
    if (transfer && !def) return undefined;
    this.#own(scope, def ?? vm);
    if (def === undefined) return undefined;
    // All backups and trash of a UUID belong to whoever has that VM, and it may have changed hands.
    const owners = revived === undefined ? [] : await this.#ask((data) => data.lastSeen(revived));
    for (const owner of owners ?? []) this.#own(scope, owner);
    const from = clone_of ? this.#own(scope, inventory.vm(clone_of)) : vm;
    const before = from && await definitionOf(from);
    requireReservedKept(def, before);
    const replaces = replacedIn(input.query);
    this.#requireNoPush(scope, vm ?? inventory.vm(replaces ?? "") ?? owners?.[0], def);
    await this.#o.grants.check(user, def, vm && before, clone_of ? before : undefined);
    const had = before ? allDisks(before) : [];
    // Logs and records of a deleted VM are found by its UUID.
    if (ova && revived) {
      throw new VirtxError("denied", msg`This is not allowed: a scoped token cannot choose a UUID`);
    }
    // A snapshot may have disks that its VM has lost. The VM's host refuses any source that it lacks.
    const ofSnapshot = clone_of && snapshot !== undefined ? sourcesOf(def) : [];
    const included = await this.#checkCopies(
      scope,
      def,
      [...had.map(({ path }) => path), ...ofSnapshot],
      ova,
    );
    await this.#checkImages(user, allDisks(def), had, included);
    const readable = [...had, ...included];
    const replaced = replaces && await definitionOf(this.#own(scope, inventory.vm(replaces)));
    const own = replaced ? allDisks(replaced).filter(isWritten) : vm ? had : [];
    const attached = allDisks(def).filter((disk) => {
      const kept = own.find(({ path }) => path === disk.path);
      if (kept) return isWritten(disk) && !isWritten(kept);
      // Storage refuses to create a disk where one exists.
      if (ova !== undefined && isImportedCd(disk)) return false;
      return !isProvisioned(disk) && (isWritten(disk) || !readable.some(({ path }) => path === disk.path));
    });
    const sizes = await this.#checkDisks(scope, attached, host || from?.host || hostUuid);
    return { uuid: replaces ?? uuid, def, sizes, isSuccessor: replaces !== undefined };
  }

  /** Tags and names confer ownership, and with it a share of a quota. Only administrators hand VMs over. */
  #requireNoPush(scope: VmScope, before: Scoped | undefined, { name, custom }: Vmdef): void {
    const other = scopePushedInto(this.#o.teams(), scope, before, { name, custom });
    if (other === undefined) return;
    const tag = other.custom && `${other.custom.name}=${other.custom.value}`;
    const cause = tag ? msg`the tag ${safe(tag)}` : msg`the name ${safe(name)}`;
    throw new VirtxError(
      "denied",
      msg`This is not allowed: with ${cause}, the VM would belong to another team too; an administrator can
        hand it over`,
    );
  }

  /**
   * A VM gets back the images of others that it had, such as those of its former team. But the name of a
   * deleted image may be somebody else's by now.
   * @param recorded the disks that return from a backup or the trash
   */
  async #checkImages(
    user: User,
    disks: readonly Disk[],
    had: readonly Disk[],
    recorded: readonly RecordedDisk[],
  ): Promise<void> {
    for (const { path, image } of disks) {
      const name = image ? imagePart(image).name : !had.some((disk) => disk.path === path) && isoNameIn(path);
      const owner = name && await this.#ask((data) => data.imageOwner(name));
      if (!owner || this.#o.ownersOf(user).includes(owner)) continue;
      const { recordedAt } = recorded.find((disk) => disk.path === path && disk.image === image) ?? {};
      const added = recordedAt && await this.#ask((data) => data.imageAdded(name, owner));
      if (added && added <= recordedAt) continue;
      throw new VirtxError("denied", msg`This is not allowed: image "${name}" belongs to another user`);
    }
  }

  /**
   * Checks what new disks are copies of.
   * @param had the paths of the disks of the VM that is changed or cloned
   * @param ova the upload that is imported
   * @returns the CDs and shared disks that come with the backups and templates
   */
  async #checkCopies(
    scope: VmScope,
    def: Vmdef,
    had: readonly string[],
    ova?: string,
  ): Promise<readonly RecordedDisk[]> {
    const included: RecordedDisk[] = [];
    for (const { path, source, backup, image } of allDisks(def)) {
      const isImported = ova !== undefined && inOva(source ?? "")?.ova === ova;
      // A repeated request names a source that its copy has replaced by now.
      if (
        source !== undefined && !isImported && !had.includes(source) && !had.includes(path)
      ) {
        throw new VirtxError("denied", msg`This is not allowed: "${safe(source)}" is not a disk of this VM`);
      }
      if (isHostFile(source)) { // its size is unknown here, so no quota could hold
        throw new VirtxError(
          "denied",
          msg`This is not allowed: a scoped token cannot move "${source}" to a pool`,
        );
      }
      if (backup !== undefined) {
        const { vm = "", name = "" } = parseBackupId(backup) ?? {};
        included.push(...(await this.#checkBackup(scope, vm, name)).filter(isCd));
      }
      const template = image && await this.#ask((data) => data.template(image));
      if (template) included.push(...allDisks(template).filter((disk) => !isWritten(disk) && !disk.image));
    }
    return included;
  }

  /** @returns the disks of the VM at the time of the backup */
  async #checkBackup(scope: VmScope, vm: string, name: string): Promise<readonly RecordedDisk[]> {
    const backup = await this.#ask((data) => data.backup(vm, name));
    const living = this.#o.inventory.vm(vm);
    // The backups of a deleted VM are on no host.
    if (living || scope.hosts) this.#own(scope, living);
    else this.#own(scope, isUuid(vm) && await this.#ask((data) => data.owners.of(vm)) || backup?.def);
    return backup ? recordedDisks(backup.def, backup.taken) : [];
  }

  async #checkTrash(
    user: User,
    scope: VmScope,
    { trash, name, removedNics, isUndo }: TrashRequest,
    host: string,
  ): Promise<DefinedVm | undefined> {
    const entry = await this.#ask((data) => data.trashed(trash));
    const vm = entry && this.#o.inventory.vm(entry.vm);
    this.#own(scope, vm ?? entry?.owner);
    if (entry && vm && isUndo) {
      const { def, disks } = planUndo(await this.#o.definitionOf(vm), entry.replaced);
      const earlier = allDisks(def).filter(({ path }) => disks.some((disk) => disk.earlier === path));
      // Disks that the restore left outside the trash may belong to others by now.
      const kept = await this.#checkDisks(
        scope,
        earlier.filter(({ path }) => !entry.sizes.has(path)),
        vm.host,
      );
      const replaced = disks.filter((disk) => disk.earlier !== "").map(({ present }) => present);
      return { uuid: vm.uuid, def, sizes: new Map([...entry.sizes, ...kept]), isRestored: true, replaced };
    }
    if (entry?.def === undefined) return undefined;
    const def = { ...entry.def, name: name ?? entry.def.name };
    // Beside a VM with its UUID, only its files return, unless it gets a name.
    if (name !== undefined || !vm) {
      this.#own(scope, { ...def, host });
      this.#requireNoPush(scope, vm ? undefined : entry.owner, def);
    }
    await this.#checkImages(user, allDisks(def), [], recordedDisks(def, entry.deletedAt));
    await this.#o.grants.checkUndeleted(user, withoutNics(entry.def, removedNics));
    // Disks that were not deleted with the VM may belong to others by now.
    const kept = allDisks(entry.def).filter((disk) => !isCd(disk) && !entry.sizes.has(disk.path));
    const sizes = new Map([...entry.sizes, ...await this.#checkDisks(scope, kept, host)]);
    // Beside a VM with its UUID, a renamed one counts as a new VM.
    const uuid = vm && name !== undefined ? "" : entry.vm;
    return { uuid, def, sizes, isRestored: true, snapshotsMiB: entry.snapshotsMiB };
  }

  /** Checks existing disks that a VM on `host` gets. Returns their recorded sizes in MiB. */
  async #checkDisks(
    scope: VmScope,
    disks: readonly Disk[],
    host: string,
  ): Promise<ReadonlyMap<string, number>> {
    const sizes = new Map<string, number>();
    for (const disk of disks.filter(({ path }) => path !== "")) {
      const { path } = disk;
      if (isCd(disk) && isBelow(path, ISO_ROOT)) continue; // see #checkImages
      const owner = await this.#ask((data) => data.disk(path, host));
      if (owner && isDiskInScope(owner, scope)) {
        sizes.set(path, owner.sizeMiB);
        continue;
      }
      const offers = isWritten(disk) || isEnvironmentFile(path)
        ? []
        : await this.#ask((data) => data.offers());
      if (offers?.some((pattern) => matchesPattern(path, pattern))) continue;
      const why = isWritten(disk)
        ? msg`was not detached from one of your token's VMs; an administrator can attach it for you`
        : msg`is not offered to scoped tokens; an administrator can offer it with [virtx storage offer]`;
      throw new VirtxError("denied", msg`This is not allowed: "${mention.path(path)}" ${why}`);
    }
    return sizes;
  }

  #own<Vm extends Scoped>(scope: VmScope, vm: Vm | undefined): Vm {
    if (vm !== undefined && isInScope(vm, scope)) return vm;
    throw outOfScope(scope, this.#o);
  }

  async #ask<T>(question: (data: StoredData) => Promise<T>): Promise<T | undefined> {
    const { data, storage = ALWAYS_RESPONSIVE } = this.#o;
    return data && await onStorage(storage, msg`check what your token may use`, () => question(data));
  }
}

function recordedDisks(def: Vmdef, recordedAt: number): readonly RecordedDisk[] {
  return allDisks(def).map((disk) => ({ ...disk, recordedAt }));
}

/** No token can replace an ISO file but an image, so a recorded CD is still the one that its VM had. */
function isCd({ device }: Disk): boolean {
  return device === DiskDevice.cdrom;
}
