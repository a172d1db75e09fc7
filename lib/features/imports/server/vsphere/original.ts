// SPDX-License-Identifier: GPL-2.0-or-later
import { createHash } from "node:crypto";
import { DiskDevice } from "../../../../model/enums.ts";
import { VirtxError } from "../../../../model/error.ts";
import { SHARED_ROOT } from "../../../../model/paths.ts";
import { onStorage } from "../../../../posix/storage_error.ts";
import { decodeDescriptor } from "../../../../storage/formats/encoding.ts";
import { readVmx } from "../../../../vm/foreign/vmx.ts";
import { lookUp } from "../../model/plan.ts";
import type { Controls, Original, OriginalFiles, Transfer } from "../plans/source.ts";
import { type DatastoreClient, TEXT_MAX_BYTES } from "./datastore_client.ts";
import { DownloadFolder, type DownloadStorage } from "../plans/download_folder.ts";
import type { DatastoreFile, VsphereVm } from "./inventory.ts";
import { descriptorName, type Extent, flattenedDescriptor, flattenedVmx } from "./layout.ts";

const VMX_NAME = "vm.vmx";

interface VsphereOriginalOptions {
  readonly key: string;
  readonly storage: DownloadStorage;
  readonly mounts: Readonly<Record<string, string>>;
  readonly inspect: () => Promise<VsphereVm>;
  readonly clientFor: (vm: VsphereVm) => Promise<DatastoreClient>;
}

/** A VM's small files, as vSphere serves them now. */
interface Description {
  readonly vm: VsphereVm;
  readonly client: DatastoreClient;
  readonly served: ReadonlyMap<DatastoreFile, string>;
  /** By their names in a download. */
  readonly flattened: ReadonlyMap<string, string>;
  readonly extents: readonly Extent[];
  readonly diskDatastores: readonly string[];
}

/** Finds the files of a VM in vSphere on mounted datastores, or else downloads them. */
export class VsphereOriginal implements Original {
  readonly #download: DownloadFolder;

  constructor(readonly controls: Controls, private readonly o: VsphereOriginalOptions) {
    this.#download = new DownloadFolder(o.storage, o.key);
  }

  inspect(): Promise<VsphereVm> {
    return this.o.inspect();
  }

  async stamp(): Promise<string> {
    return await stampOf(await this.#describe());
  }

  async preview<T>(check: (files: OriginalFiles) => Promise<T>): Promise<T> {
    const description = await this.#describe();
    const mounted = await this.#mounted(description);
    if (mounted) return await check(mounted);
    const folder = new DownloadFolder(this.o.storage, crypto.randomUUID());
    try {
      await onStorage("cannot prepare the download", async () => {
        await folder.open("", description.flattened);
        for (const extent of description.extents) await folder.addEmpty(extent);
      });
      return await check(filesIn(folder, description));
    } finally {
      await folder.delete();
    }
  }

  async fetch({ signal, progress }: Transfer): Promise<OriginalFiles> {
    const description = await this.#describe();
    const { client, extents, flattened } = description;
    return await this.#mounted(description) ?? await onStorage("cannot download its files", async () => {
      await this.#download.open(await stampOf(description), flattened);
      const total = extents.reduce((sum, { bytes }) => sum + bytes, 0);
      let before = 0;
      for (const extent of extents) {
        await this.#download.fill(
          extent,
          (from) => client.pieces(extent, from, signal),
          (done) => progress(before + done, total),
        );
        before += extent.bytes;
      }
      return filesIn(this.#download, description);
    });
  }

  discardDownload(): Promise<void> {
    return this.#download.delete();
  }

  async #describe(): Promise<Description> {
    const vm = await this.inspect();
    const client = await this.o.clientFor(vm);
    const served = new Map<DatastoreFile, string>();
    for (const file of [vm.vmx, ...vm.disks]) served.set(file, await client.text(file));
    const vmx = flattenedVmx(served.get(vm.vmx) ?? "", vm);
    const descriptors = vm.disks.map((disk, at) => flattenedDescriptor(served.get(disk) ?? "", disk, at));
    const named = readVmx(vmx).disks.filter(({ device }) => device !== DiskDevice.cdrom)
      .map(({ file }) => vm.disks.find((_, at) => descriptorName(at) === file));
    if (named.length !== vm.disks.length || vm.disks.some((disk) => !named.includes(disk))) {
      throw new VirtxError("conflict", `"${vm.vmx.path}" does not name the disks that vSphere shows`);
    }
    return {
      vm,
      client,
      served,
      flattened: new Map(descriptors.map(({ text }, at) => [descriptorName(at), text])).set(VMX_NAME, vmx),
      extents: descriptors.flatMap(({ extents }) => extents),
      diskDatastores: named.map((disk) => disk?.datastore.name ?? ""),
    };
  }

  /** Undefined unless all its datastores are mounted. A replica or an old copy must not pass for one. */
  async #mounted({ vm, served, diskDatastores }: Description): Promise<OriginalFiles | undefined> {
    const { mounts, storage: { tree } } = this.o;
    const mountOf = ({ datastore }: DatastoreFile): string => lookUp(mounts, datastore.name) ?? "";
    if (!served.keys().every(mountOf)) return undefined;
    const datastores = new Map<string, string>();
    for (const [file, text] of served) {
      const path = `${mountOf(file)}/${file.path}`;
      const found = await onStorage(
        `cannot read "${path}"`,
        () => tree.files.read(tree.at(path.slice(SHARED_ROOT.length + 1)), TEXT_MAX_BYTES),
      );
      if (!found || decodeDescriptor(found, path) !== text) {
        throw new VirtxError(
          "conflict",
          `"${path}" ${
            found ? "differs from vSphere's file" : "does not exist"
          }; is datastore "${file.datastore.name}" mounted there?`,
        );
      }
      datastores.set(file.datastore.name, mountOf(file)).set(file.datastore.volume, mountOf(file));
    }
    return {
      path: `${mountOf(vm.vmx)}/${vm.vmx.path}`,
      datastores: Object.fromEntries(datastores),
      diskDatastores,
      isDownload: false,
    };
  }
}

function filesIn({ path }: DownloadFolder, { diskDatastores }: Description): OriginalFiles {
  return { path: `${path}/${VMX_NAME}`, datastores: {}, diskDatastores, isDownload: true };
}

/** A descriptor's content ID changes with the first write after each power-on. */
async function stampOf({ vm, client, served, extents }: Description): Promise<string> {
  const descriptors = vm.disks.map((disk) => [disk.datastore.name, disk.path, served.get(disk)]);
  const validators = await Array.fromAsync(extents, (extent) => client.validators(extent));
  return createHash("sha256").update(JSON.stringify([descriptors, validators])).digest("hex");
}
