// SPDX-License-Identifier: GPL-2.0-or-later
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import { readTree } from "../../domain_xml/copies/snapshots.ts";
import { layerSpace } from "../../model/storage/layer_space.ts";
import type { Defaults, KeptDisk } from "../../model/api.gen.ts";
import { ignoring, VirtxError } from "../../model/error.ts";
import { msg } from "../../model/message.ts";
import type { Vmdef } from "../../model/vm.ts";
import type { Scoped, VmScope } from "../../model/access/vm_scope.ts";
import type { Files } from "../../posix/files.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { ClusterObjects } from "../../registry/cluster_objects.ts";
import { CLUSTER_DEFAULTS } from "../../registry/defaults.ts";
import { measureImage, toMiB } from "../../storage/image.ts";
import type { Replacement } from "../../storage/trash_info.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { storedVmdef } from "../../storage/stored_vmdef.ts";
import type { LastOwners, OwnedDisk } from "./last_owners.ts";
import type { VmOwners } from "./vm_owners.ts";
import { ChargedBackups } from "./charged_backups.ts";

/** Dependencies of {@link StoredData}. */
export interface StoredDataOptions {
  readonly storage: Pick<Storage, "backups" | "images" | "trash" | "disks">;
  readonly files: Files;
  readonly lastOwners: LastOwners;
  readonly vmOwners: VmOwners;
  readonly defaults: Pick<ClusterObjects<Defaults>, "of">;
}

/** What an entry of the trash would bring back. */
export interface TrashedData {
  /** Set if a restore in place or its undo has made the entry. */
  readonly replaced?: Replacement | undefined;
  /** The UUID of its VM. */
  readonly vm: string;
  /** UTC milliseconds. */
  readonly deletedAt: number;
  /** Whose it is, if that is known. */
  readonly owner: Scoped | undefined;
  /** With the tags of its present teams. Undefined if only disks were deleted. */
  readonly def: Vmdef | undefined;
  /** The virtual size of each file in MiB, by its original path. */
  readonly sizes: ReadonlyMap<string, number>;
  /** What the snapshots of a deleted VM hold. */
  readonly snapshotsMiB?: number;
}

/** Tells the owner and the size of data that may have no VM. The API decides who may use it. */
export class StoredData {
  readonly #o: StoredDataOptions;
  readonly #charged = new ChargedBackups();

  constructor(options: StoredDataOptions) {
    this.#o = options;
  }

  get owners(): Pick<VmOwners, "of" | "ofAll" | "tagsFor" | "withLastGroups" | "withEscapingNicsDown"> {
    return this.#o.vmOwners;
  }

  /** See {@link LastOwners.find}. */
  disk(path: string, host: string): Promise<OwnedDisk | undefined> {
    return this.#o.lastOwners.find(path, host);
  }

  /** See {@link LastOwners.owned}. */
  disks(matches: (owner: OwnedDisk) => boolean): Promise<readonly OwnedDisk[]> {
    return this.#o.lastOwners.owned(matches);
  }

  /** See {@link LastOwners.keptDisks}. */
  keptDisks(matches: (owner: OwnedDisk) => boolean): Promise<readonly KeptDisk[]> {
    return this.#o.lastOwners.keptDisks(matches);
  }

  /** See {@link LastOwners.teamsOf}. */
  teamsOf(custom: Vmdef["custom"]): readonly string[] {
    return this.#o.lastOwners.teamsOf(custom);
  }

  /** The virtual size of a disk in MiB, or 0 if this host has no such disk. */
  async sizeMiB(path: string): Promise<number> {
    try {
      return toMiB((await this.#o.storage.disks.measure(path)).capacity);
    } catch (error) {
      if (error instanceof VirtxError && ["invalid", "denied", "not_found"].includes(error.kind)) return 0;
      throw error;
    }
  }

  /** The patterns of the files that every token may read. */
  async offers(): Promise<readonly string[]> {
    return (await this.#o.defaults.of(CLUSTER_DEFAULTS)).offers ?? [];
  }

  /** The definition in a backup and its time, or undefined if there is no such backup. */
  async backup(
    vm: string,
    name: string,
  ): Promise<{ readonly def: Vmdef; readonly taken: number } | undefined> {
    const store = await this.#o.storage.backups();
    const found = await onStorage(msg`Cannot read the backup`, () => store.find(vm, name)).catch(
      ignoring("not_found", "invalid"),
    );
    const def = storedVmdef(found?.manifest.vmdef);
    return found && def && { def, taken: found.manifest.taken };
  }

  /** See {@link ChargedBackups.sizeMiB}. */
  async backupsMiB(scope: VmScope, vmOf: (uuid: string) => Scoped | undefined): Promise<number> {
    const store = await this.#o.storage.backups();
    return await onStorage(
      msg`Cannot measure the backups`,
      () => this.#charged.sizeMiB(store, scope, vmOf, this.owners),
    );
  }

  /** Who may own a UUID. Without a record, its latest backup and the trash may disagree. */
  async lastSeen(vm: string): Promise<readonly Scoped[]> {
    const { storage } = this.#o;
    const owner = await this.owners.of(vm);
    if (owner) return [owner];
    const backups = await onStorage(
      msg`Cannot list the backups`,
      async () => (await storage.backups()).list(vm),
    );
    const seen: (Scoped | undefined)[] = [
      storedVmdef(backups.findLast(({ manifest }) => manifest.vmdef)?.manifest.vmdef),
    ];
    for (const { id, info } of await storage.trash.list()) {
      if (info?.vm === vm) seen.push((await this.trashed(id))?.owner);
    }
    return seen.filter((one) => one !== undefined);
  }

  /**
   * The owners of all backups, detached disks and entries in the trash, where those are recorded.
   * @throws VirtxError storage_unavailable: a pool hangs
   */
  async allOwners(): Promise<readonly Scoped[]> {
    const vms = await vmsWithData(this.#o);
    if (vms === undefined) throw new VirtxError("storage_unavailable", msg`a pool does not answer`);
    return [...(await this.owners.ofAll(vms)).values()].filter((owner) => owner !== undefined);
  }

  /** The definition in a template, or undefined for any other image. */
  async template(image: string): Promise<Vmdef | undefined> {
    const read = () => this.#o.storage.images.template(image);
    return (await onStorage(msg`Cannot read the template`, read).catch(ignoring("not_found", "invalid")))
      ?.def;
  }

  /** See Image.owner. */
  imageOwner(name: string): Promise<string | undefined> {
    return onStorage(msg`Cannot read the image`, () => this.#o.storage.images.owner(name));
  }

  /** When an image of an owner was added, in UTC milliseconds. Undefined if there is none. */
  async imageAdded(name: string, owner: string): Promise<number | undefined> {
    return (await this.#o.storage.images.list([owner])).find((image) => image.name === name)?.added;
  }

  /** The uploaded files of these owners by path, and their images by name, with the MiB that they take. */
  async transferred(owners: readonly string[]): Promise<ReadonlyMap<string, number>> {
    const { images } = this.#o.storage;
    const sizes = new Map((await images.list(owners)).map(({ name, physical }) => [name, physical]));
    for (const { path, files } of await images.uploads.list(...owners)) {
      for (const { name, size } of files) sizes.set(`${path}/${name}`, toMiB(size || 1));
    }
    return sizes;
  }

  /** Undefined if there is no such entry, or if it is damaged. */
  async trashed(id: string): Promise<TrashedData | undefined> {
    const { storage, files, lastOwners } = this.#o;
    const { info, images } = (await storage.trash.list()).find((entry) => entry.id === id) ?? {};
    if (info === undefined) return undefined;
    const { vm, host, xml, deletedAt } = info;
    const owner = await this.owners.of(vm);
    const sizes = new Map<string, number>();
    for (const { path, sizeBytes } of info.files) {
      const image = images?.get(path);
      const measured = image === undefined ? undefined : await onStorage(
        msg`Cannot measure "${path}" in the trash`,
        () => measureImage(files, image, "qcow2"),
      ).catch(ignoring("not_found", "invalid"));
      sizes.set(path, toMiB(measured?.capacity ?? sizeBytes));
    }
    if (xml !== undefined) {
      const def = ifReadable(() => parseDomainXml(xml).def);
      const tree = ifReadable(() => readTree(xml));
      const lengthMiB = (file: string) => toMiB(info.files.find(({ path }) => path === file)?.sizeBytes ?? 0);
      const snapshotsMiB = tree ? (await layerSpace(tree, [], lengthMiB)).held : 0;
      return def && {
        vm,
        deletedAt,
        owner: owner ?? { ...def, host },
        def: { ...def, custom: this.owners.tagsFor(def.custom, owner) },
        sizes,
        snapshotsMiB,
      };
    }
    const last = info.files[0] && await lastOwners.recorded(info.files[0].path);
    const recorded = last?.vm === vm ? last : undefined;
    return { vm, deletedAt, owner: owner ?? recorded, def: undefined, sizes, replaced: info.replaced };
  }
}

/** The VMs that have backups, detached disks or entries in the trash. Undefined if a pool hangs. */
export async function vmsWithData(
  { storage, lastOwners }: Pick<StoredDataOptions, "storage" | "lastOwners">,
): Promise<ReadonlySet<string> | undefined> {
  const store = await storage.backups();
  const { answering, hung } = await store.probe();
  if (hung.length > 0) return undefined;
  return new Set([
    ...await store.vms(answering),
    ...(await lastOwners.all()).map(({ vm }) => vm),
    ...(await storage.trash.list()).flatMap(({ info }) => info?.vm ?? []),
  ]);
}
