// SPDX-License-Identifier: GPL-2.0-or-later
import type { Core } from "../../../../daemon/feature.ts";
import { DiskDevice } from "../../../../model/enums.ts";
import { runningSourceProblem } from "../../../../model/storage/import_folder.ts";
import { inOva, sourceName } from "../../../../model/storage/ova.ts";
import { namedDisks } from "../../../../model/vm.ts";
import { onStorage } from "../../../../posix/storage_error.ts";
import type { GuestImport, ImportRequest } from "../../../../vm/interfaces/hooks.ts";
import { planStreams, type SourceDisk } from "./live_disks.ts";
import { planNics } from "./nics.ts";

/** See VmHooks.planImport. It only reads. */
export async function planImport(core: Core, request: ImportRequest): Promise<GuestImport> {
  const { def, options: { ova, ignore_locks } } = request;
  return await onStorage(`Cannot import "${sourceName(ova)}"`, async () => {
    await using source = await core.storage.appliances.open(ova);
    const disks = namedDisks(def).flatMap(([field, disk]): SourceDisk[] => {
      const name = inOva(disk.source ?? "")?.name;
      return name && !disk.backup && disk.device !== DiskDevice.cdrom ? [{ field, disk, name }] : [];
    });
    const locks = ignore_locks ? [] : await source.locks(disks.map(({ name }) => name));
    const running = { code: "conflict", field: "ova", message: runningSourceProblem(locks) } as const;
    const live = await planStreams(core, source, disks, request.options);
    const nics = await planNics(source, disks.map(({ disk }) => disk.path), request);
    return {
      ...nics,
      streams: live.streams,
      obstacles: [...locks.length > 0 ? [running] : [], ...live.obstacles, ...nics.obstacles],
      warnings: [...live.warnings, ...nics.warnings],
    };
  });
}
