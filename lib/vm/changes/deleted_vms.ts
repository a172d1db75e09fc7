// SPDX-License-Identifier: GPL-2.0-or-later
import { withoutLeases } from "../../domain_xml/devices/leases.ts";
import { tpmOf } from "../../domain_xml/copies/left_behind.ts";
import { readTree } from "../../domain_xml/copies/snapshots.ts";
import { withVariablesFile } from "../../domain_xml/copies/variables.ts";
import { lockedScreensWarning, withholdSecrets } from "../../domain_xml/secrets.ts";
import { parseSummary } from "../../domain_xml/summary.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import type { Inventory } from "../../cluster/inventory/inventory.ts";
import { isDefect, logFailure, unlessDefect } from "../../diagnostics/defect.ts";
import type { EmptiedTrash, RestoredVm, TrashedVm, TrashUndo } from "../../model/api.gen.ts";
import { disconnectionNotes } from "../../model/definition/unfiltered_nics.ts";
import { DRY_RUN, type Mode } from "../../model/dry_run.ts";
import { errorDetail, errorMessage, VirtxError } from "../../model/error.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { VARIABLES_ROOT, variablesPath } from "../../model/paths.ts";
import { diskRef } from "../../model/storage/disk_ref.ts";
import { isSnapshotFile } from "../../model/storage/snapshot.ts";
import { fileOf } from "../../model/storage/snapshot_tree.ts";
import type { TrashKind } from "../../model/storage/trash.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Registry } from "../../registry/registry.ts";
import type { SecretDefinitions } from "../../registry/secret_definitions.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { MachineState } from "../../storage/state_copies.ts";
import { copyPath, isStateCopy, stateNames, statePartAt } from "../../storage/state_files.ts";
import type { ReturnedFiles, Trash } from "../../storage/trash.ts";
import type { TrashEntry, TrashOwner } from "../../storage/trash_entries.ts";
import type { RestoreTarget, TrashInfo } from "../../storage/trash_info.ts";
import { whyLocksMiss } from "../leases/lease_plan.ts";
import type { TrashUseCases, UndeleteOptions } from "../interfaces/use_cases.ts";
import type { DiskOwners } from "../ownership/disk_owners.ts";
import type { LinkedClones } from "../ownership/linked_clones.ts";
import type { VmOwners } from "../ownership/vm_owners.ts";
import { type DeletedState, deletedState } from "./deleted_state.ts";
import { Generations } from "./generations.ts";
import {
  pathsForName,
  renamedXml,
  type Renaming,
  type Undeletion,
  xmlWithLeftDisks,
  xmlWithNets,
  xmlWithoutNics,
  xmlWithTags,
} from "./undeleted_vm.ts";
import type { UndoOptions } from "./undo.ts";
import { hasLocalVariables } from "./variables.ts";
import type { RemoteVms } from "../ownership/remote_vms.ts";
import { requireNone } from "./obstacles.ts";
import { showDomain } from "../../domain_xml/show.ts";
import { subjectOf } from "../associations/associations.ts";
import type { Succession } from "../associations/succession.ts";
import { undeletion, type UndeletionOptions } from "../associations/undeletion.ts";
import { allDisks, type CustomField, isWritten, outlivesVm } from "../../model/vm.ts";
import {
  allWarnings,
  type Message,
  type MessageLike,
  msg,
  safe,
  withListFields,
} from "../../model/message.ts";
import { quoteIfNeeded } from "../../std/quote.ts";
import { withNamedBases } from "../../domain_xml/whole_chains.ts";
import { type MovingOverlays, movingOverlays, relinkOverlays } from "./deleted_overlays.ts";
import { findLeftDisks, type LeftDiskRecords, type LeftDisks } from "./left_disks.ts";

const HOUR_MS = 3_600_000;

export interface DeletedVmsOptions extends UndeletionOptions {
  readonly hostUuid: string;
  readonly trash: Trash;
  readonly storage: Pick<
    Storage,
    "disks" | "layers" | "paths" | "pools" | "states" | "tpm" | "trash" | "variables"
  >;
  readonly updates: UndoOptions["updates"];
  readonly context: Renaming["context"];
  readonly inventory: Inventory;
  readonly registry: Registry;
  readonly lastOwners?: LeftDiskRecords | undefined;
  readonly vmOwners?: Pick<VmOwners, "of" | "tagsFor" | "withEscapingNicsDown"> | undefined;
  readonly remoteVms: Pick<RemoteVms, "obstacles">;
  /** Definitions with passwords of VMs that this host deleted, by entry. */
  readonly secrets: SecretDefinitions;
  /** Settles half-done changes of a VM on this host, which would otherwise delete what is restored. */
  readonly settle: (vm: string) => Promise<void>;
  /** Which of the files belong to VMs other than `except`, each with a description of its VM. */
  readonly users: (paths: readonly string[], except?: string) => Promise<ReadonlyMap<string, string>>;
  /** See {@link LinkedClones.damages}. */
  readonly damages: LinkedClones["damages"];
  /** Records that disks belong to VMs, so that no other VM starts with them. */
  readonly owners: Pick<DiskOwners, "reclaim" | "release" | "users">;
  /**
   * Defines a VM on this host, whose disks exist; with its passwords, if they are known. If its definition is
   * only recorded, it returns why. See Creations.redefine.
   */
  readonly define: (uuid: string, xml: string, undeletion?: Undeletion) => Promise<MessageLike | undefined>;
  /** The ids of this host's open changes, which may still add files to their entries in the trash. */
  readonly openChanges: () => Promise<readonly string[]>;
  readonly log: Logger;
}

/** How an entry comes back. */
interface UndeletePlan {
  readonly stored: TrashInfo;
  /** That of its VM. */
  readonly uuid: string;
  readonly target: RestoreTarget | undefined;
  /** Gives the VM's definition its new name, UUID and paths. */
  readonly edited: (xml: string) => string;
  /** About the disks that it has left outside the trash. */
  readonly warnings?: readonly MessageLike[];
  readonly overlays?: MovingOverlays;
}

interface EntryPlan extends UndeletePlan {
  readonly id: string;
  /** The name under which its VM returns. */
  readonly name: string;
  /** Undefined unless it is a deleted VM. */
  readonly own: DeletedState | undefined;
}

/** What becomes of the VM of an entry. */
interface Return {
  /** Its UUID if it is defined again, or empty. */
  readonly vm: string;
  readonly warnings: readonly MessageLike[];
  /** Set if the files go back to their VM, even if that is only recorded. */
  readonly succession?: Succession;
}

/**
 * The deleted VMs and disks that can be restored from the trash on the shared storage, which all hosts share.
 */
export class DeletedVms implements TrashUseCases {
  readonly #o: DeletedVmsOptions;
  readonly #generations: Generations;

  constructor(options: DeletedVmsOptions) {
    this.#o = options;
    this.#generations = new Generations(options.storage);
  }

  get hours(): number {
    return this.#o.trash.graceMs / HOUR_MS;
  }

  async list(wanted?: (owner: TrashOwner) => boolean): Promise<readonly TrashedVm[]> {
    const entries = await this.#o.trash.list(wanted);
    return entries.map(({ id, info, damage, busy, files, bytes, mibByPool = [], unseenBytes = 0 }) => ({
      id,
      vm: info?.vm ?? "",
      name: info?.name ?? "",
      host: info?.host ?? "",
      deleted: info?.deletedAt ?? 0,
      until: info?.until ?? 0,
      definition: info?.xml !== undefined,
      kind: kindOf(info),
      custom: ifReadable(() => info?.xml ? parseSummary(info.xml).custom : undefined),
      ...info?.pruned !== undefined && { pruned: info.pruned },
      size: Math.ceil((bytes + unseenBytes) / (1 << 20)),
      pools: Array.from(mibByPool, ([pool, size]) => ({ pool, size })),
      files: files.filter(({ path, state }) => !isStateCopy(path) || state === "foreign")
        .map(({ path, state }) =>
          state === "unseen" ? { path, state: "kept", unseen: true } : { path, state }
        ),
      state: stateNames(files.filter(({ state }) => state === "kept").map(({ path }) => statePartAt(path))),
      busy,
      damage,
    }));
  }

  async restore(id: string, options: UndeleteOptions = {}): Promise<RestoredVm> {
    const { trash, owners, log } = this.#o;
    const plan = await this.#planEntry(id, options);
    const uuid = plan?.uuid ?? "";
    let returned: Return = { vm: "", warnings: [] };
    const attempt = crypto.randomUUID();
    let reclaimed: readonly string[] = [];
    // Another VM may name one of the paths. It must not start between the return of the file and the
    // definition.
    const prepare = async (info: TrashInfo, free: readonly string[]) => {
      if (plan === undefined) throw new VirtxError("conflict", msg`a host has just changed it; try again`);
      if (info.xml === undefined || await this.#hostOf(uuid) !== undefined) return;
      reclaimed = free.filter((path) => !statePartAt(path) && !isSnapshotFile(path));
      await owners.reclaim(uuid, reclaimed, attempt);
    };
    const define = async (info: TrashInfo, back: readonly string[], free: readonly string[]) => {
      if (plan) returned = await this.#return(plan, { info, back, free }, {});
    };
    const back = await trash.restore(id, define, prepare, plan?.target).catch(async (error) => {
      // If the records stay, they expire soon.
      await owners.release(uuid, reclaimed, attempt).catch((failure) =>
        logFailure(log, "warn", "cannot give back the disks of a VM that is not restored", failure, {
          entry: id,
        })
      );
      throw error;
    });
    await this.#forgetSecret(id);
    const { vm, succession } = returned;
    const warnings = [...returned.warnings];
    const files = back.filter((path) => !isStateCopy(path));
    if (plan) {
      warnings.push(...(await this.#keepUnused(plan.stored, back.filter(isStateCopy))).map(safe));
      warnings.push(...await this.#relink(plan));
    }
    warnings.push(...(await this.#damages(files, plan?.stored.deletedAt ?? 0)).map(safe));
    if (succession === undefined) await this.#removeBitmaps(files);
    if (vm !== "") warnings.push(...await succession?.after() ?? []);
    log.info("restored from the trash", { entry: id, vm: vm || undefined, files: files.join(", ") });
    return { vm, files, ...withListFields("warnings", warnings) };
  }

  /** The first half of {@link restore}. @returns its warnings */
  async checkRestore(id: string, options: UndeleteOptions = {}): Promise<Message | undefined> {
    const plan = await this.#planEntry(id, options);
    const files = await this.#o.trash.checkRestore(id, plan?.target);
    if (plan === undefined) return undefined;
    const { vm, warnings, succession } = await onStorage(
      `Cannot restore trash entry ${id}`,
      () => this.#return(plan, files, DRY_RUN),
    );
    const losses = await succession?.check() ?? [];
    return allWarnings([...warnings, ...vm === "" ? [] : losses]);
  }

  /** Undefined if there is no such entry, or if it is damaged. The trash then says so. */
  async #planEntry(id: string, options: UndeleteOptions): Promise<EntryPlan | undefined> {
    const { trash, settle, storage, hostUuid: host } = this.#o;
    const entries = await trash.list();
    const entry = entries.find((candidate) => candidate.id === id);
    const { info } = entry ?? {};
    if (entry === undefined || info === undefined) return undefined;
    await settle(info.vm);
    const plan = await this.#plan(entry, info, options);
    // Read before the claim, which renames the entry's directory.
    const own = info.xml === undefined
      ? undefined
      : await deletedState(storage, { ...entry, info }, { entries, host, isRenewed: plan.uuid !== info.vm });
    return { ...plan, id, name: options.name ?? info.name, own };
  }

  /** Defines the VM of an entry whose files are back. A dry run only finds out what would become of it. */
  async #return(plan: EntryPlan, { info, back, free }: ReturnedFiles, { isDryRun }: Mode): Promise<Return> {
    const { users, define, storage, log } = this.#o;
    const { id, uuid, own } = plan;
    const warnings = [...plan.warnings ?? []];
    const lost = info.files.flatMap(({ path }) => back.includes(path) || statePartAt(path) ? [] : [path]);
    const loss = msg`the trash does not have ${safe(lost.map(quoteIfNeeded).join(", "))} any more`;
    if (lost.length > 0) warnings.push(loss);
    if (info.xml === undefined || own === undefined) return { vm: "", warnings };
    const holder = await this.#hostOf(uuid);
    if (holder !== undefined) {
      warnings.push(msg`VM "${info.name}" already exists, on host ${holder}, so it is not defined again`);
      return { vm: "", warnings };
    }
    // Another file may have the path by now, which does not belong to this VM.
    if (lost.length > 0) {
      throw new VirtxError("conflict", msg`${loss}, so VM "${info.name}" cannot be defined again`);
    }
    const edited = (xml: string): string => {
      const renamed = plan.edited(withoutLeases(xml));
      return own.state.uefi && hasLocalVariables(renamed)
        ? withVariablesFile(renamed, variablesPath(uuid))
        : renamed;
    };
    // Each edit would draw other addresses for a VM with a new UUID.
    const secretXml = uuid === info.vm ? await this.#secretOf(id, info.xml) : undefined;
    const xml = edited(info.xml);
    const others = await users(free, uuid);
    const missedLocks = await whyLocksMiss(xml, storage.pools);
    let isGiven = false;
    const giveState = async (): Promise<undefined> => {
      const kept = await this.#giveState({ vm: uuid, name: plan.name }, xml, own.state, id);
      if (kept) warnings.push(safe(kept));
      isGiven = true;
    };
    const succession = undeletion(this.#o, subjectOf(info.vm, info.xml), subjectOf(uuid, xml));
    if (!isDryRun) await succession.before();
    const warn = (warning: MessageLike): void => void warnings.push(warning);
    const refusal = await define(uuid, xml, {
      secretXml: secretXml && edited(secretXml),
      free,
      giveState,
      warn,
      isDryRun,
    });
    const vm = refusal === undefined ? uuid : "";
    if (refusal === undefined) {
      if (missedLocks) warnings.push(msg`${safe(missedLocks)}; move its disks with [virtx vm move-disk]`);
      for (const [path, user] of others) {
        warnings.push(
          msg`disk "${path}" is also in the definition of ${user}, which cannot start with it: remove it there`,
        );
      }
    } else warnings.push(refusal);
    // What is only recorded is on the shared storage, without passwords.
    const locked = lockedScreensWarning(uuid, refusal === undefined ? secretXml ?? info.xml : info.xml);
    if (locked !== undefined) warnings.push(safe(locked));
    warnings.push(...own.warnings.map(safe));
    if (isGiven) {
      // The VM has the files now, so nothing may fail any more.
      const used = back.filter((path) => isStateCopy(path) && own.state[statePartAt(path) ?? "uefi"]);
      await storage.states.remove(used).catch(unlessDefect(log, "cannot remove a copy of state", { vm }));
      // Any host may register a VM that is only recorded, and takes the state from the mirror.
      await storage.tpm.publish(tpmOf(uuid, xml)).catch(unlessDefect(log, "cannot mirror a TPM", { vm }));
    }
    return { vm, warnings, succession };
  }

  /** For disks that return without a VM. Those with overlays are only of use to the VM that had them. */
  async #removeBitmaps(files: readonly string[]): Promise<void> {
    const { storage: { layers }, log } = this.#o;
    if (files.some(isSnapshotFile)) return;
    for (const path of files.filter((path) => diskRef(path).inFilePool)) {
      await layers.removeFromChain([path], () => true)
        .catch((error) => logFailure(log, "warn", "cannot remove the bitmaps of a disk", error, { path }));
    }
  }

  /** Decides under which UUID and paths an entry comes back. @throws VirtxError invalid, duplicate */
  async #plan(
    entry: TrashEntry,
    info: TrashInfo,
    { name, remove_nets: macs = [] }: UndeleteOptions,
  ): Promise<UndeletePlan> {
    const { inventory, storage, context, vmOwners, trash } = this.#o;
    const { id } = entry;
    const left = await this.#leftDisks(info, name !== undefined);
    // It may have come back from a backup since, and changed hands.
    const owner = await vmOwners?.of(info.vm);
    const retag = (custom: readonly CustomField[]) => vmOwners?.tagsFor(custom, owner) ?? custom;
    const trimmed = (xml: string): string =>
      xmlWithLeftDisks(
        xmlWithoutNics(xmlWithTags(xml, retag, context), macs, context),
        left.changes,
        context,
      );
    const plain = {
      stored: info,
      uuid: info.vm,
      target: undefined,
      edited: trimmed,
      warnings: left.warnings,
    };
    if (info.xml === undefined) {
      if (name === undefined && macs.length === 0) return plain;
      const why = name === undefined ? msg`has no NICs` : msg`cannot be given a name`;
      throw new VirtxError("invalid", msg`Trash entry ${id} is not a deleted VM, so it ${why}`);
    }
    const exists = await this.#hostOf(info.vm) !== undefined;
    const { xml: saved } = info;
    // This refuses an unknown NIC before any file moves.
    const { def: wanted } = showDomain(info.vm, trimmed(saved));
    // A NIC that escaped its groups before the deletion stays as it was, and so does one that may have.
    const before = info.wasUnfiltered === false ? undefined : showDomain(info.vm, saved).def;
    const isDefined = name !== undefined || !exists;
    const { nets } = isDefined && await vmOwners?.withEscapingNicsDown(wanted, before) || wanted;
    const notes = disconnectionNotes(wanted.nets, nets);
    const closed = (xml: string): string =>
      notes.length > 0 ? xmlWithNets(trimmed(xml), nets, context) : trimmed(xml);
    const warnings = [...left.warnings, ...notes.map(safe)];
    const asItWas = { ...plain, edited: closed, warnings };
    const reserved = (uuid: string, edited: UndeletePlan["edited"]) =>
      this.#o.remoteVms.obstacles(uuid, () => ({ def: showDomain(uuid, edited(saved)).def }));
    const verb = msg`restore VM "${info.name}"`;
    // If the place of its variables is taken, they return as a copy, which replaces that file with care.
    const variables = { [variablesPath(info.vm)]: copyPath(info.vm, id, "uefi") };
    const isTaken = await storage.variables.exist(info.vm);
    if (name === undefined) {
      if (!exists) requireNone(await reserved(info.vm, asItWas.edited), verb);
      return isTaken && !exists ? { ...asItWas, target: { paths: variables } } : asItWas;
    }
    const isFile = async (path: string): Promise<boolean> => await storage.disks.mark(path) !== undefined;
    const paths = await pathsForName(info, { name, entry: id }, isFile, storage.pools);
    const namesake = [...inventory.vms()].find((other) => other.name === name);
    if (namesake) {
      throw new VirtxError("duplicate", msg`VM ${namesake.uuid} has the name "${name}"; choose another`);
    }
    // The definition names their bases, since a crash may come before the headers are corrected.
    const overlays = await movingOverlays(trash, entry);
    const renamed = (newUuid?: string) => (xml: string) =>
      renamedXml(withNamedBases(closed(xml), overlays), { name, paths, newUuid, context });
    const isCopy = exists || (await reserved(info.vm, renamed())).length > 0;
    const newUuid = isCopy ? crypto.randomUUID() : undefined;
    if (newUuid) requireNone(await reserved(newUuid, renamed(newUuid)), verb);
    return {
      stored: info,
      uuid: newUuid ?? info.vm,
      target: { vm: newUuid, paths: { ...paths, ...(isTaken || isCopy) && variables } },
      edited: renamed(newUuid),
      overlays,
      warnings,
    };
  }

  /** @param isRenamed whether the VM returns beside its successor, which keeps the disks that it has taken */
  async #leftDisks({ vm, xml, files }: TrashInfo, isRenamed: boolean): Promise<LeftDisks> {
    const { lastOwners, users } = this.#o;
    if (xml === undefined || !isRenamed && await this.#hostOf(vm) !== undefined) {
      return { changes: new Map(), warnings: [] };
    }
    const { def } = showDomain(vm, xml);
    const trashed = files.map(({ path }) => path);
    const outside = allDisks(def).filter((disk) => isWritten(disk) && !trashed.includes(disk.path));
    const attached = outside.length === 0 ? [] : [...(await users(outside.map(({ path }) => path))).keys()];
    const passedOn = outside.filter((disk) => isRenamed && outlivesVm(disk) && attached.includes(disk.path));
    const left = lastOwners && await findLeftDisks(lastOwners, { uuid: vm, def }, [...trashed, ...attached]);
    return {
      changes: new Map([...left?.changes ?? [], ...passedOn.map(({ path }) => [path, undefined] as const)]),
      warnings: [
        ...passedOn.map(({ path }) => msg`disk "${path}" is left out: another VM has it now`),
        ...left?.warnings ?? [],
      ],
    };
  }

  /** @returns where the state is that an earlier generation of the VM has left */
  async #giveState(
    named: { readonly vm: string; readonly name: string },
    xml: string,
    state: MachineState,
    from: string,
  ): Promise<string | undefined> {
    const { tpm } = this.#o.storage;
    const isRetired = await tpm.isRetired(named.vm);
    await tpm.fetch(tpmOf(named.vm, xml), "arriving").catch((error) => {
      // A mirror that cannot be read is of no use, and the entry has its own state.
      if (!state.tpm2 && !state.tpm12) throw error;
    });
    return (await this.#generations.takeOver(named, state, { isRetired, from }))?.toString();
  }

  /** See {@link Generations.keepUnused}. A restore that has ended does not fail because of this. */
  async #keepUnused(info: TrashInfo, copies: readonly string[]): Promise<readonly string[]> {
    const kept = await this.#generations.keepUnused(info, copies).catch((error) => {
      if (isDefect(error)) throw error;
      return `copies of its firmware state may be left in ${VARIABLES_ROOT}: ${errorMessage(error)}`;
    });
    return kept === undefined ? [] : [String(kept)];
  }

  /** Names the new paths in the headers of moved layers. virtxd never follows these, but other tools do. */
  async #relink({ stored, target, overlays }: UndeletePlan): Promise<readonly MessageLike[]> {
    const tree = ifReadable(() => target && readTree(stored.xml ?? ""));
    const { layers } = this.#o.storage;
    const warnings = overlays && target ? [...await relinkOverlays(layers, overlays, target.paths)] : [];
    for (const [disk, { parents }] of Object.entries(tree?.disks ?? {})) {
      for (const [id, parent] of Object.entries(parents)) {
        const layer = target?.paths[fileOf({ disk, id })];
        const base = target?.paths[fileOf({ disk, id: parent })];
        if (layer === undefined || base === undefined) continue;
        await onStorage(msg`"${layer}" still names its old backing file`, async () => {
          await layers.rebase(layer, base);
        }).catch((error) => warnings.push(errorDetail(error)));
      }
    }
    return warnings;
  }

  async hostOf(id: string): Promise<string | undefined> {
    const { info } = (await this.#o.trash.list()).find((entry) => entry.id === id) ?? {};
    return info && this.#o.inventory.vm(info.vm)?.host;
  }

  async undo(id: string, mode: Mode = {}): Promise<TrashUndo> {
    const { trash, inventory } = this.#o;
    const entry = (await trash.list()).find((candidate) => candidate.id === id);
    const cannot = msg`Cannot undo trash entry ${id}`;
    if (entry === undefined) {
      throw new VirtxError("no_such_trash_entry", msg`${cannot}: there is no such entry`);
    }
    const { info } = entry;
    if (info && info.xml === undefined && inventory.vm(info.vm) === undefined) {
      const why = msg`VM "${info.name}" was deleted; restore it first, or only these files (--files-only)`;
      throw new VirtxError("conflict", msg`${cannot}: ${why}`);
    }
    const { storage, updates, owners, lastOwners, log } = this.#o;
    const { disks, layers, paths, states } = storage;
    return await (await import("./undo.ts")).undo(
      { storage: { disks, layers, paths, states, trash }, updates, owners, lastOwners, log },
      entry,
      mode,
    );
  }

  async empty(
    id: string,
    options: { readonly force?: boolean | undefined },
  ): ReturnType<TrashUseCases["empty"]> {
    const owner = await this.#empty(id, options.force === true);
    await this.#sweepTpms();
    return owner;
  }

  async #empty(id: string, force: boolean): ReturnType<TrashUseCases["empty"]> {
    const info = await this.#o.trash.empty(id, { force });
    await this.#forgetSecret(id);
    this.#o.log.info("the trash is emptied as asked", { entry: id });
    return info && { vm: info.vm, name: info.name };
  }

  async checkEmpty(id: string, { force }: { readonly force?: boolean | undefined }): Promise<void> {
    await this.#o.trash.checkEmpty(id, force === true);
  }

  async emptyAll(): Promise<EmptiedTrash> {
    const emptied: string[] = [];
    const left: { id: string; reason: string }[] = [];
    for (const { id } of await this.#o.trash.list()) {
      try {
        await this.#empty(id, false);
        emptied.push(id);
      } catch (error) {
        if (isDefect(error)) throw error;
        left.push({ id, reason: errorMessage(error) });
      }
    }
    await this.#sweepTpms();
    return { emptied, left };
  }

  /**
   * Finishes the restores and deletions that a restart of this host interrupted; see {@link Trash.settle}.
   */
  async settle(): Promise<void> {
    const { trash, registry, settle, owners, users } = this.#o;
    await trash.settle({
      isDefined: async (vm) => {
        await settle(vm);
        return (await registry.everywhere(vm)).length > 0;
      },
      release: (vm, paths) => owners.release(vm, paths),
      used: (paths) => users(paths),
      returned: async (info, copies) => {
        for (const reason of await this.#keepUnused(info, copies)) {
          this.#o.log.warn("an interrupted restore from the trash has left state", { vm: info.vm, reason });
        }
      },
    });
  }

  /**
   * Deletes expired entries, see {@link Trash.tidy}, and passwords of VMs that are no longer in the trash.
   */
  async tidy(): Promise<void> {
    const { trash, secrets, openChanges } = this.#o;
    await trash.tidy();
    const kept = (await trash.list()).map(({ id }) => id);
    await secrets.sweep(new Set([...kept, ...await openChanges()]));
    await this.#sweepTpms();
  }

  /** If this fails, {@link tidy} repeats it. */
  async #sweepTpms(): Promise<void> {
    const { storage: { tpm }, trash, registry, inventory, log } = this.#o;
    await tpm.sweep(async (vms) => {
      // The trash comes first: a restored VM is registered before its entry goes.
      const entries = await trash.list(), gone: string[] = [];
      for (const vm of vms) {
        if (inventory.vm(vm) || entries.some(({ info }) => !info || info.vm === vm && !info.leftover)) {
          continue;
        }
        if ((await registry.everywhere(vm)).length === 0) gone.push(vm);
      }
      return gone;
    }).catch((error) => logFailure(log, "warn", "cannot remove the TPM state of deleted VMs yet", error));
  }

  /** See {@link LinkedClones.damages}. A restore that has ended does not fail if this is not known. */
  async #damages(files: readonly string[], deletedAt: number): Promise<readonly string[]> {
    try {
      return await this.#o.damages(files, deletedAt);
    } catch (error) {
      if (isDefect(error)) throw error;
      return [`cannot determine whether backing files have changed: ${errorMessage(error)}`];
    }
  }

  /** The definition with its passwords, if this host has it and nothing else in it has changed since. */
  async #secretOf(id: string, xml: string): Promise<string | undefined> {
    const secretXml = (await this.#o.secrets.read(id))?.newXml;
    return secretXml !== undefined && withholdSecrets(secretXml) === xml ? secretXml : undefined;
  }

  /** If the passwords cannot be removed now, {@link tidy} removes them later. */
  async #forgetSecret(id: string): Promise<void> {
    try {
      await this.#o.secrets.remove(id);
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot forget the passwords of a deleted VM yet", error, {
        entry: id,
      });
    }
  }

  /**
   * The name of the host that has a VM according to the registry, or undefined. What is only gossiped may be
   * outdated; defining the VM checks that.
   */
  async #hostOf(vm: string): Promise<string | undefined> {
    const { inventory, registry } = this.#o;
    const [recorded] = await registry.everywhere(vm);
    return recorded && (inventory.host(recorded.host)?.def.name ?? recorded.host);
  }
}

function kindOf(info: TrashInfo | undefined): TrashKind {
  if (info?.xml !== undefined) return "vm";
  if (info?.replaced?.by === "firmware") return "leftover";
  if (info?.replaced) return info.replaced.by === "undo" ? "undo" : "restore";
  return info?.leftover ? "leftover" : "disks";
}
