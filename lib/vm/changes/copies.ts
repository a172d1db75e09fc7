// SPDX-License-Identifier: GPL-2.0-or-later
/** The rules for new disks that are copies of other disks. */
import {
  declaredChain,
  plainImageProblem,
  poolVolume,
  replacedImageProblem,
} from "../../domain_xml/checks/disk_files.ts";
import type { Hypervisor } from "../../libvirt/hypervisor.ts";
import { diskRef, isHostFile } from "../../model/storage/disk_ref.ts";
import { VirtxError } from "../../model/error.ts";
import { type MessageLike, msg, safe, withFields } from "../../model/message.ts";
import { inOva } from "../../model/storage/ova.ts";
import { allDisks, namedDisks, type Vmdef } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { NewDisk } from "../../storage/drivers/driver.ts";
import { toMiB } from "../../storage/image.ts";
import type { Storage } from "../../storage/host/storage.ts";
import type { DefinitionObstacle } from "./obstacles.ts";
import { DiskPaths } from "../ownership/disk_paths.ts";
import { measureStreamed, movedStream } from "./streamed_disks.ts";

/** The paths of the disks that a request copies. */
export function sourcesOf(def: Vmdef): readonly string[] {
  return allDisks(def).flatMap(({ source }) => source ?? []);
}

/**
 * The sources that a request must not read. It may only copy disks of the VM that it changes or clones,
 * because whoever may do that has their data anyway, or those of the OVA that it imports. The API has
 * checked who may read a backup.
 * @param from the definition of that VM, or the path of the OVA
 */
export function sourceObstacles(
  def: Vmdef,
  { xml, ova }: { readonly xml?: string | undefined; readonly ova?: string | undefined },
): readonly DefinitionObstacle[] {
  const problemOf = (source: string, isReplaced: boolean) => {
    const archive = inOva(source)?.ova;
    if (archive !== undefined) {
      return archive === ova ? undefined : msg`is in an OVA that is not being imported`;
    }
    if (xml === undefined) return msg`needs clone_of`;
    return isReplaced ? replacedImageProblem(xml, source) : plainImageProblem(xml, source);
  };
  return namedDisks(def).flatMap(([field, { source, backup }]) => {
    if (source === undefined) return [];
    const problem = problemOf(source, backup !== undefined);
    if (problem === undefined) return [];
    return [{
      code: "invalid",
      field: `${field}.source`,
      ...withFields("message", msg`disk "${source}" ${safe(problem)}`),
    }];
  });
}

/** The file behind a disk, which may be a volume of a libvirt pool. */
export async function fileOf(
  hypervisor: Pick<Hypervisor, "poolDirectory">,
  xml: string,
  path: string,
): Promise<string> {
  return await new DiskPaths(hypervisor).of(poolVolume(xml, path) ?? path) ?? path;
}

/** Measures streamed sources and those outside the pools. {@link sourceObstacles} must have found none. */
export async function withHostFiles(
  { storage, hypervisor }: {
    readonly storage: Pick<Storage, "appliances" | "layers" | "streamFiles">;
    readonly hypervisor: Pick<Hypervisor, "poolDirectory">;
  },
  xml: string,
  def: Vmdef,
): Promise<Vmdef> {
  const [osdisk = def.osdisk, ...disks] = await Promise.all(
    allDisks(def).map(async (disk): Promise<NewDisk> => {
      const { source = "" } = disk;
      const stream = movedStream(xml, disk);
      if (!isHostFile(source) && !stream) return disk;
      const staged = await onStorage(msg`Cannot move disk "${source}"`, async () => {
        if (stream) return await measureStreamed(storage, stream);
        const file = await fileOf(hypervisor, xml, source), { medium, inFilePool } = diskRef(file);
        const [{ format = "" } = {}, ...bases] = declaredChain(xml, source);
        if (medium !== "file") {
          throw new VirtxError("invalid", msg`its libvirt pool is missing, or is not a directory`);
        }
        if (!inFilePool) return await storage.appliances.hostFile([{ file, format }, ...bases]);
        if (file.endsWith(`.${format}`) && bases.length === 0) return await storage.layers.content([file]);
        throw new VirtxError(
          "invalid",
          msg`below /vms/ds, it must be named .${safe(format)} and have no backing file`,
        );
      });
      return { ...disk, staged, size: disk.size || toMiB(staged.bytes) };
    }),
  );
  return { ...def, osdisk, disks };
}

/**
 * Notes the state of the disks of a VM that is off, before they are copied. qemu-img locks a disk only while
 * it reads that one, and other tools can start the VM at any time.
 * @returns a function that throws `conflict` if a guest has the disks, or has had them since
 */
export async function watchSources(
  { hypervisor, storage }: {
    readonly hypervisor: Pick<Hypervisor, "isActive">;
    readonly storage: Pick<Storage, "contents">;
  },
  vm: string,
  paths: readonly string[],
  verb: MessageLike,
): Promise<() => Promise<undefined>> {
  const times = async () => (await Promise.all(paths.map((path) => storage.contents.stamp(path)))).join();
  const before = await times();
  return async () => {
    if (!await hypervisor.isActive(vm) && await times() === before) return;
    throw new VirtxError(
      "conflict",
      msg`Cannot ${safe(verb)}: its disks were in use while they were copied; try again`,
    );
  };
}
