// SPDX-License-Identifier: GPL-2.0-or-later
/** Applies the list of obstacles to the files of one import, and matches its host devices. */
import { basename } from "node:path/posix";
import type { Core } from "../../../../daemon/feature.ts";
import { runningSourceProblem } from "../../../../model/storage/import_folder.ts";
import { DiskDevice } from "../../../../model/enums.ts";
import { locatedPath } from "../../../../model/storage/ova.ts";
import type { ImportSource } from "../../../../storage/images/import_source.ts";
import { findShortDisks, requireWholeImages, runningSigns } from "../../../../vm/foreign/disk_checks.ts";
import type { ForeignDisk, ForeignVm } from "../../../../vm/foreign/foreign_vm.ts";
import { matchDevices } from "../../../../vm/foreign/host_devices.ts";
import { deviceText } from "../../../../vm/foreign/losses.ts";
import { remainingObstacles, sourceObstacles } from "../../../../vm/foreign/obstacles.ts";
import { importedName } from "../../../../vm/foreign/proposal.ts";
import type { GuestImport, ImportRequest } from "../../../../vm/interfaces/hooks.ts";
import { fieldIssue } from "../../../../model/error.ts";
import { safe } from "../../../../model/message.ts";

/**
 * @param original undefined if it is unknown which of several VMs is meant
 * @param files the disks that the request takes, by their names in the source
 * @throws VirtxError invalid: an image is damaged
 */
export async function checkSource(
  { equipment }: Pick<Core, "equipment">,
  source: ImportSource,
  original: ForeignVm | undefined,
  files: readonly string[],
  { def, options }: ImportRequest,
): Promise<Pick<GuestImport, "obstacles" | "warnings">> {
  const locks = await runningSigns(source, original, files);
  if (locks.length === 0) await requireWholeImages(source, files);
  const shortDisks = await findShortDisks(source, withDeclaredSizes(files, original?.disks ?? []));
  // Under another name it is a new VM from the template.
  const startsAsOriginal = options.willStart === true && def.name === importedName(original?.def.name ?? "");
  const messages = [
    ...locks.length > 0 && !options.ignore_locks ? [runningSourceProblem(locks)] : [],
    ...remainingObstacles(sourceObstacles(original?.facts, shortDisks), { ...options, startsAsOriginal }),
  ];
  const devices = original?.facts?.hostDevices ?? [];
  const matches = devices.length > 0 ? matchDevices(devices, await (await equipment.mappings()).list()) : [];
  return {
    // They only describe the source, which a team has uploaded itself.
    obstacles: messages.map((message) => ({ code: "conflict", ...fieldIssue("ova", safe(message)) })),
    warnings: matches.filter(({ mapping }) => !def.mappings?.includes(mapping)).map((
      { device, mapping },
    ) => ({
      field: "vmdef.mappings",
      message: `its ${deviceText(device)} may be a mapping of this host; --map ${mapping} attaches that`,
    })),
  };
}

/**
 * A request names a disk by where it was found, and not by its storage. Storages may have volumes of the same
 * name, and then only the order tells them apart.
 */
function withDeclaredSizes(files: readonly string[], described: readonly ForeignDisk[]): ForeignDisk[] {
  const disks = described.filter(({ file, device }) => file !== undefined && device !== DiskDevice.cdrom);
  return files.map((file, at) => {
    const named = disks.filter((disk) => basename(disk.file ?? "") === basename(locatedPath(file) ?? file));
    const disk = named.length === 1 ? named[0] : disks.length === files.length ? disks[at] : undefined;
    return { file, declaredBytes: disk?.declaredBytes };
  });
}
