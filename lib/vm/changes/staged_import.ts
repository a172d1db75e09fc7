// SPDX-License-Identifier: GPL-2.0-or-later
import { DiskDevice, DiskProvisioning } from "../../model/enums.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Appliances } from "../../storage/appliances.ts";
import { toMiB } from "../../storage/image.ts";
import { refuse } from "../../storage/formats/slice.ts";
import type { PlannedDisk } from "./disks.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { printEnvironment } from "../../domain_xml/ovf.ts";
import { sourceName } from "../../model/ova.ts";
import type { VmCreateOptions } from "../../model/vm.ts";
import { parseIfJson } from "../../std/json.ts";
import { writeIso9660 } from "../../storage/iso9660.ts";
import { type StoredVm, storedVm } from "../../storage/stored_vmdef.ts";
import { ownDefinition } from "../foreign/ovf.ts";

/** Keep it until the disks are written: it owns the temporary files. */
interface StagedImport extends AsyncDisposable {
  readonly provision: readonly PlannedDisk[];
  /** Only for an export of virtxd. Its `variables` are empty if it has none. */
  readonly stored: StoredVm | undefined;
  requireUnchanged(): Promise<undefined>;
}

/** Verifies and unpacks a source, before anything of the VM exists. */
export async function stageImport(
  appliances: Appliances,
  { ova: path, environment, reset_nvram }: Partial<VmCreateOptions> & { readonly ova: string },
  planned: readonly PlannedDisk[],
  control?: OperationControl,
): Promise<StagedImport> {
  const what = `Cannot import "${sourceName(path)}"`;
  return await onStorage(what, async () => {
    await using stack = new AsyncDisposableStack();
    const progress = (done: number, total: number) =>
      control?.follow(() => ({ done, total, rate: 0, timeleft: 0 }));
    const source = stack.use(await appliances.open(path, { signal: control?.signal, progress }));
    const cd = environment &&
      writeIso9660(
        "OVF ENV",
        new Map([["ovf-env.xml", new TextEncoder().encode(printEnvironment(environment))]]),
      );
    const contents = await source.stage(planned.map(({ disk }) => disk), cd);
    const own = await source.has("vm.ovf") ? ownDefinition(await source.descriptor()) : "";
    const stored = own ? storedVm(parseIfJson(own), reset_nvram ? "" : await source.variables()) : undefined;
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
    return Object.assign(stack.move(), { provision, stored, requireUnchanged });
  });
}
