// SPDX-License-Identifier: GPL-2.0-or-later
import { parsePlatform } from "../../domain_xml/platform.ts";
import { msg } from "../../model/message.ts";
import { ifReadable } from "../../domain_xml/xml/if_readable.ts";
import { BACKUP_XML, parseBackupId } from "../../model/storage/backup.ts";
import { inNetworkPool } from "../../model/storage/disk_ref.ts";
import { inOva } from "../../model/storage/ova.ts";
import { isoNameIn } from "../../model/storage/image.ts";
import { allDisks, type Disk, isCopy, type Vmdef } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Appliances } from "./appliances.ts";
import type { BackupStore, StoredBackup } from "../backups/backup_store.ts";
import type { MeasuredContent } from "../content.ts";
import type { Disks } from "../disks.ts";
import type { NewDisk } from "../drivers/driver.ts";
import type { HostPaths } from "../host_paths.ts";
import type { ImageCatalogue } from "./image_catalogue.ts";
import type { Layers } from "../layers.ts";
import type { StoredVm } from "../stored_vmdef.ts";
import { isVolume } from "../../model/storage/volume.ts";
import type { Volumes } from "../drivers/lvm/volumes.ts";

interface ContentSources {
  readonly images: ImageCatalogue;
  readonly appliances: Appliances;
  readonly layers: Layers;
  readonly disks: Pick<Disks, "native">;
  readonly paths: Pick<HostPaths, "modifiedAt">;
  readonly volumes: () => Promise<Pick<Volumes, "content" | "stamp">>;
  readonly backups: () => Promise<BackupStore>;
}

/** Finds what new disks are made from: an image, a backup, an appliance, or another disk. */
export class DiskContents {
  constructor(private readonly from: ContentSources) {}

  /**
   * What a new disk is a copy of, or undefined if it is empty. The caller decides whether the request may
   * read that.
   * @throws VirtxError no_such_image, and as Disks.inspect
   */
  async contentFor(
    { image, source, backup, staged, layers = [], isSourceUnlocked }: NewDisk,
  ): Promise<MeasuredContent | undefined> {
    if (staged) return staged;
    if (image !== undefined) {
      return await onStorage(msg`Cannot use image "${image}"`, () => this.from.images.content(image));
    }
    if (backup !== undefined) {
      return await onStorage(msg`Cannot restore backup ${backup}`, async () => {
        const found = await this.#backup(backup);
        const { disk = -1, salvage } = parseBackupId(backup) ?? {};
        const path = found.manifest.disks[disk]?.path ?? "";
        const store = await this.from.backups();
        return await (salvage ? store.salvagedContent(found, path) : store.content(found, path));
      });
    }
    if (source === undefined) return undefined;
    return await onStorage(msg`Cannot copy disk "${source}"`, async () => {
      const part = inOva(source);
      if (part) return await this.from.appliances.disk(part.ova, part.name);
      return { ...await this.ofDisk(source, layers), ...isSourceUnlocked && { isUnlocked: true } };
    });
  }

  /** What a guest would see of a disk. @param layers those of snapshots over it, the top first */
  async ofDisk(path: string, layers: readonly string[]): Promise<MeasuredContent> {
    const { from } = this;
    if (isVolume(path)) return await (await from.volumes()).content(path);
    return await (inNetworkPool(path)
      ? (await from.disks.native(path)).content(path)
      : from.layers.content([...layers, path]));
  }

  /** A text that changes if a guest has written to a file or volume. For LVM, see Volumes.stamp. */
  async stamp(path: string): Promise<string> {
    if (isVolume(path)) return (await this.from.volumes()).stamp(path);
    if (!inNetworkPool(path)) return String(await this.from.paths.modifiedAt(path));
    return await onStorage(
      msg`Cannot use disk "${path}"`,
      async () => (await this.from.disks.native(path)).stamp(path),
    );
  }

  /** The template from which a new disk is made, if any. The file of its UEFI variables need not exist. */
  async storedVm({ image }: Disk): Promise<StoredVm | undefined> {
    if (image === undefined) return undefined;
    return await onStorage(msg`Cannot read the template`, () => this.from.images.template(image));
  }

  /** The architecture of a new VM's system, if that is known: of its image, its backup or its installer. */
  async architecture(def: Vmdef): Promise<string | undefined> {
    const { from } = this;
    const { backup } = def.osdisk;
    const [installer] = isCopy(def.osdisk) ? [] : allDisks(def).flatMap(({ path }) => isoNameIn(path) ?? []);
    const image = def.osdisk.image ?? installer;
    if (image !== undefined) {
      return await onStorage(msg`Cannot use image "${image}"`, () => from.images.architecture(image));
    }
    if (backup === undefined) return undefined;
    return await onStorage(msg`Cannot restore backup ${backup}`, async () => {
      const xml = await (await from.backups()).readState(
        await this.#backup(backup),
        BACKUP_XML,
        parseBackupId(backup),
      );
      return xml && ifReadable(() => parsePlatform(new TextDecoder().decode(xml)).arch);
    });
  }

  async #backup(id: string): Promise<StoredBackup> {
    const { vm = "none", name = "" } = parseBackupId(id) ?? {};
    return await (await this.from.backups()).find(vm, name);
  }
}
