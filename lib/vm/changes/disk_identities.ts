// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Resolves the disks of a request against what is recorded about them, so that a disk keeps its ID, owner,
 * management and `keep` wherever it goes. It runs before all other checks of a create or an update, and
 * changes nothing.
 */
import { formerDiskPaths } from "../../domain_xml/disk_history.ts";
import { isAnotherTeam } from "../../model/access/teams.ts";
import { disksFormerlyAt, withPresentPaths } from "../../model/definition/former_paths.ts";
import type { RecordedDisk } from "../../model/definition/identity.ts";
import { awaitsKeptDisk, handOver, handoverNotes } from "../../model/definition/kept_disks.ts";
import { pairKeptDisks } from "../../model/definition/kept_pairing.ts";
import { DiskManagement } from "../../model/enums.ts";
import { type FieldIssue, fieldIssue, ignoring } from "../../model/error.ts";
import { mention, type MessageLike, msg, safe } from "../../model/message.ts";
import { parseBackupId, restoredFrom } from "../../model/storage/backup.ts";
import {
  allDisks,
  type Disk,
  type FormerPath,
  isCopy,
  isProvisioned,
  isWritten,
  namedDisks,
  outlivesVm,
  ownsStorage,
  type Vmdef,
} from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { LastOwner } from "../../registry/ownership.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { storedVmdef } from "../../storage/stored_vmdef.ts";
import type { LastOwners } from "../ownership/last_owners.ts";
import type { DefinitionObstacle } from "./obstacles.ts";
import { overlaidFiles } from "./overlaid_files.ts";
import { MERGE_OVERLAY } from "../../model/storage/libvirt_snapshots.ts";

/** Dependencies of {@link identifyDisks}. */
export interface DiskIdentityOptions {
  readonly storage: Pick<Storage, "backups" | "reach">;
  readonly lastOwners?: Pick<LastOwners, "here" | "keptDisks" | "teamsOf"> | undefined;
}

export interface DiskIdentityRequest {
  /** The VM's UUID. */
  readonly vm: string;
  readonly def: Vmdef;
  /** What the VM has now. Undefined for a new one. */
  readonly present?: { readonly def: Vmdef; readonly xml: string | undefined } | undefined;
  /** Set for a revert and an undo, which do mean the former files. */
  readonly goesBack?: boolean | undefined;
  /** Whether the managed disks that it loses are deleted. */
  readonly deletesStorage?: boolean | undefined;
}

export interface IdentifiedDisks {
  /** The request, with {@link RecordedDisk.recorded} on the disks that return. */
  readonly def: Vmdef;
  /** For the dry run and the answer: the other files that could be meant, and those that stay behind. */
  readonly warnings: readonly FieldIssue[];
  /** The paths of the disks that the VM loses, and that must not be deleted. */
  readonly kept: readonly string[];
  readonly obstacles: readonly DefinitionObstacle[];
}

/** @throws VirtxError conflict: a kept disk is larger than the request says; storage */
export function identifyDisks(
  o: DiskIdentityOptions,
  request: DiskIdentityRequest,
): Promise<IdentifiedDisks> {
  return onStorage(
    msg`Cannot read the records of the disks of VM "${request.def.name}"`,
    () => new Identification(o, request).run(),
  );
}

class Identification {
  readonly #o: DiskIdentityOptions;
  readonly #request: DiskIdentityRequest;
  readonly #old: readonly Disk[];
  readonly #teams: readonly string[];
  readonly #notes: MessageLike[] = [];
  readonly #obstacles: DefinitionObstacle[] = [];
  /** The paths of the files that may be newer than a restored disk. */
  readonly #newerFiles = new Set<string>();
  /** See {@link overlaidFiles}. They are only read if the request attaches an existing file. */
  #bases: readonly FormerPath[] = [];

  constructor(options: DiskIdentityOptions, request: DiskIdentityRequest) {
    this.#o = options;
    this.#request = request;
    this.#old = request.present ? allDisks(request.present.def) : [];
    this.#teams = options.lastOwners?.teamsOf(request.def.custom) ?? [];
  }

  async run(): Promise<IdentifiedDisks> {
    const { present, def: requested } = this.#request;
    const attaches = allDisks(requested).some((disk) =>
      isWritten(disk) && this.#isNew(disk) && !isCopy(disk)
    );
    if (attaches && present?.xml) {
      this.#bases = await overlaidFiles(this.#o.storage.reach, present.xml, this.#old);
    }
    const def = await this.#withOwnKeptDisks(this.#withPresentPaths());
    const [osdisk = def.osdisk, ...disks] = await Array.fromAsync(
      namedDisks(def),
      ([field, disk]) => this.#identified(disk, field),
    );
    await this.#noteUnrestoredKeptDisks(def);
    const kept = this.#detachedKeptDisks([osdisk, ...disks]);
    for (const { path, label = "" } of kept) {
      this.#notes.push(
        msg`disk "${mention.path(path)}" is detached, and kept until the VM has a disk
          "${mention.value(label)}" with keep again`,
      );
    }
    return {
      def: { ...def, osdisk, disks },
      warnings: this.#notes.map((note) => fieldIssue("vmdef.disks", note)),
      kept: kept.map(({ path }) => path),
      obstacles: this.#obstacles,
    };
  }

  #withPresentPaths(): Vmdef {
    const { def, present, goesBack } = this.#request;
    if (present === undefined || goesBack) return def;
    const resolved = withPresentPaths(def, present.def, [
      ...formerDiskPaths(present.xml, present.def),
      ...this.#bases,
    ]);
    this.#notes.push(...resolved.notes);
    return resolved.def;
  }

  /** A VM that declares a kept disk again gets the one that it has lost, instead of an empty one. */
  async #withOwnKeptDisks(def: Vmdef): Promise<Vmdef> {
    const { vm, present, goesBack } = this.#request;
    // A disk that takes the name of one that is being removed is meant to be new.
    const labels = allDisks(def).filter((disk) => awaitsKeptDisk(disk) && this.#isNew(disk))
      .flatMap(({ label }) => label && this.#old.every((disk) => disk.label !== label) ? [label] : []);
    if (present === undefined || goesBack || labels.length === 0) return def;
    const left = await this.#o.lastOwners?.keptDisks((owner) => owner.vm === vm) ?? [];
    const { name } = def;
    const free = left.filter(({ path }) =>
      allDisks(def).every((disk) => disk.path !== path || awaitsKeptDisk(disk))
    );
    const { items, notes } = pairKeptDisks(
      { name, stack: "", teams: this.#teams, labels },
      free.map((disk) => ({ ...disk, name, stack: "", teams: this.#teams })),
    );
    const handover = handOver(def, items);
    // They only name disks of this VM.
    for (const note of [...handoverNotes(handover, "was kept when it left this VM"), ...notes]) {
      this.#notes.push(safe(note));
    }
    return handover.def;
  }

  #isNew({ path }: Disk): boolean {
    return this.#old.every((disk) => disk.path !== path);
  }

  async #identified(disk: Disk, field: string): Promise<RecordedDisk> {
    if (!isWritten(disk) || !this.#isNew(disk)) return disk;
    this.#refuseOwnBase(disk, field);
    const replaced = this.#old.find(({ path }) => path === disk.source);
    if (replaced) return this.#replacing(disk, replaced);
    if (disk.backup) return await this.#restored(disk);
    const owner = isProvisioned(disk) ? undefined : await this.#o.lastOwners?.here(disk.path);
    return owner ? this.#attached(disk, owner, field) : disk;
  }

  /** The file lacks all writes since its overlay was made, and a write to it would corrupt that overlay. */
  #refuseOwnBase({ path }: Disk, field: string): void {
    const [overlay] = disksFormerlyAt(path, this.#old, this.#bases);
    if (overlay === undefined) return;
    const why = msg`"${mention.path(path)}" is the backing file of its disk "${mention.path(overlay.path)}",
      which has the newer data; ${safe(MERGE_OVERLAY)}`;
    this.#obstacles.push({ code: "conflict", ...fieldIssue(`${field}.path`, why) });
  }

  /** A disk that is moved, or restored in place. A request can only ask for a copy as a managed disk. */
  #replacing(disk: Disk, replaced: Disk): RecordedDisk {
    const isBeside = allDisks(this.#request.def).some(({ path }) => path === replaced.path);
    if (isBeside || replaced.man !== DiskManagement.unmanaged) return disk;
    // `keep` is only for managed disks, so the request is for that change too.
    const isTakenOver = outlivesVm(disk);
    const former = mention.path(replaced.path);
    this.#notes.push(
      isTakenOver
        ? msg`the former file "${former}" stays in place, because it is unmanaged`
        : msg`the former file "${former}" stays in place, because the disk is unmanaged, and remains so at
          "${mention.path(disk.path)}"`,
    );
    return isTakenOver ? disk : { ...disk, recorded: { man: replaced.man } };
  }

  /** A disk that returns from a backup of this VM. The file that it had may still exist. */
  async #restored(disk: Disk): Promise<RecordedDisk> {
    const { storage, lastOwners } = this.#o;
    const { vm } = this.#request;
    const from = parseBackupId(disk.backup ?? "");
    if (from?.vm !== vm) return disk;
    // The plan for the disks reports a backup that is missing.
    const backup = await (await storage.backups()).find(vm, from.name).catch(
      ignoring("not_found", "invalid"),
    );
    const savedDef = storedVmdef(backup?.manifest.vmdef);
    const savedPath = backup?.manifest.disks[from.disk]?.path;
    const saved = savedDef && allDisks(savedDef).find(({ path }) => path === savedPath);
    if (saved === undefined) return disk;
    const isSameDisk = (owner: LastOwner): boolean =>
      !this.#isForeign(owner) &&
      (owner.id === undefined
        ? owner.vm === vm && (owner.path === saved.path || owner.kept?.label === (saved.label ?? ""))
        : owner.id === saved.id && (owner.vm === vm || owner.name === savedDef?.name));
    // Only a kept disk is worth a search of all records.
    const elsewhere = outlivesVm(saved) ? await lastOwners?.keptDisks(isSameDisk) ?? [] : [];
    const inPlace = await lastOwners?.here(saved.path);
    const left = [...elsewhere, ...inPlace && isSameDisk(inPlace) ? [inPlace] : []];
    const restored = mention.path(disk.path);
    const name = mention.value(this.#request.def.name);
    const settings = outlivesVm(saved) ? `,name=${saved.label},keep=yes` : "";
    for (const path of new Set(left.map(({ path }) => path))) {
      this.#newerFiles.add(path);
      this.#notes.push(
        msg`disk "${restored}" gets the data of the backup, but its file "${mention.path(path)}" still exists
          and may be newer; to use that instead, run [virtx vm update ${name} --remove-disk ${restored}
          --disk ${mention.value(path + settings)}]`,
      );
    }
    if (saved.man !== DiskManagement.unmanaged || outlivesVm(disk)) return disk;
    this.#notes.push(msg`disk "${restored}" is unmanaged, as it was at "${mention.path(saved.path)}"`);
    return { ...disk, recorded: { man: saved.man } };
  }

  /** A deleted VM returns without the kept disks that its backup lacks, or that the request leaves out. */
  async #noteUnrestoredKeptDisks(def: Vmdef): Promise<void> {
    const { vm, present } = this.#request;
    if (present || restoredFrom(def)?.vm !== vm) return;
    const kept = await this.#o.lastOwners?.keptDisks((owner) => owner.vm === vm && !this.#isForeign(owner));
    for (const { path, label } of kept ?? []) {
      if (this.#newerFiles.has(path) || allDisks(def).some((disk) => disk.path === path)) continue;
      this.#notes.push(
        msg`its kept disk "${mention.path(path)}" is not attached; to attach it, run [virtx vm update
          ${mention.value(def.name)} --disk ${mention.value(`${path},name=${label},keep=yes`)}]`,
      );
    }
  }

  /** An existing disk that a VM has left. */
  #attached(disk: Disk, owner: LastOwner, field: string): RecordedDisk {
    const { vm, def, present, goesBack } = this.#request;
    const { id, kept } = owner;
    if (goesBack) {
      const holdsKeep = kept && owner.vm === vm && ownsStorage(disk);
      return holdsKeep ? { ...disk, keep: true, label: kept.label } : disk;
    }
    const isSuccessor = present === undefined && owner.name === def.name && outlivesVm(disk) &&
      kept?.label === disk.label;
    const path = mention.path(disk.path);
    if (this.#isForeign(owner)) {
      const teams = this.#o.lastOwners?.teamsOf(owner.custom).join(", ") ?? "";
      const note = msg`disk "${path}" has the data of ${teams}, from VM "${
        mention.vm(owner.name, owner.vm)
      }"`;
      // A program may hand kept disks over by name, so this path need not be the user's choice.
      if (isSuccessor) {
        const refusal =
          msg`${note}; to hand it over all the same, create the VM without it and then attach it`;
        this.#obstacles.push({ code: "conflict", ...fieldIssue(`${field}.path`, refusal) });
      } else this.#notes.push(note);
      return disk;
    }
    if (kept && !isSuccessor && (owner.vm !== vm || !outlivesVm(disk))) {
      // A scoped token can only attach what a VM in its scope has left.
      const note = msg`disk "${path}" was kept as "${mention.value(kept.label)}" of VM
        "${mention.value(owner.name)}"`;
      this.#notes.push(outlivesVm(disk) ? note : msg`${note}; without keep, it passes to no successor`);
    }
    return id !== undefined && (owner.vm === vm || isSuccessor) ? { ...disk, recorded: { id } } : disk;
  }

  #isForeign({ custom }: LastOwner): boolean {
    return isAnotherTeam(this.#o.lastOwners?.teamsOf(custom) ?? [], this.#teams);
  }

  /** The disks with `keep` that leave the VM. Only a user who removes one with its storage deletes it. */
  #detachedKeptDisks(wanted: readonly Disk[]): readonly Disk[] {
    const { goesBack, deletesStorage } = this.#request;
    const stays = ({ id, path }: Disk): boolean =>
      wanted.some((disk) => [disk.path, disk.source].includes(path) || goesBack && disk.id === id);
    return deletesStorage && !goesBack ? [] : this.#old.filter((disk) => outlivesVm(disk) && !stays(disk));
  }
}
