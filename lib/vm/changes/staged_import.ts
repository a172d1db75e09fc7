// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskDevice, DiskProvisioning } from "../../model/enums.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Appliances } from "../../storage/appliances.ts";
import { toMiB } from "../../storage/image.ts";
import { refuse } from "../../storage/formats/slice.ts";
import type { PlannedDisk } from "./disks.ts";
import type { OperationControl } from "../operations/operation_handle.ts";

/** Keep it until the disks are written: it owns the temporary files. */
interface StagedImport extends AsyncDisposable {
  readonly provision: readonly PlannedDisk[];
  requireUnchanged(): Promise<undefined>;
}

/** Verifies and unpacks a source, before anything of the VM exists. */
export async function stageImport(
  appliances: Appliances,
  path: string,
  planned: readonly PlannedDisk[],
  control?: OperationControl,
): Promise<StagedImport> {
  const what = `Cannot import "${path}"`;
  return await onStorage(what, async () => {
    await using stack = new AsyncDisposableStack();
    const progress = (done: number, total: number) =>
      control?.follow(() => ({ done, total, rate: 0, timeleft: 0 }));
    const source = stack.use(await appliances.open(path, { signal: control?.signal, progress }));
    const contents = await source.stage(planned.map(({ disk }) => disk));
    const provision = planned.map((one) => {
      const staged = contents.get(one.disk.path);
      if (!staged) return one;
      const size = toMiB(staged.bytes), isCd = one.disk.device === DiskDevice.cdrom;
      const disk = { ...one.disk, staged, ...isCd && { size, prov: DiskProvisioning.thin } };
      if (size > disk.size) {
        refuse(`a disk is larger than declared; add --disk path=${disk.path},size=${size}MiB`);
      }
      return { ...one, disk, copiedMiB: staged.physicalMiB };
    });
    const requireUnchanged = () => onStorage(what, () => source.staging.requireUnchanged());
    return Object.assign(stack.move(), { provision, requireUnchanged });
  });
}
