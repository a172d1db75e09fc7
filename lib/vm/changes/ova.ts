// SPDX-License-Identifier: GPL-2.0-or-later
/** Turns VMs into OVA files. */
import { printOvf } from "../../domain_xml/ovf.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import type { Mode } from "../../model/dry_run.ts";
import { DiskDevice } from "../../model/enums.ts";
import { allDisks } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { Original, type OriginalOptions } from "./clones.ts";

/** See VmUseCases.exportOva. */
export async function exportOva(
  o: OriginalOptions,
  uuid: string,
  path: string,
  control?: OperationControl,
  { isDryRun }: Mode = {},
): Promise<void> {
  const original = await Original.read(o, uuid, "export", isDryRun);
  const { def } = parseDomainXml(original.xml);
  await onStorage(`Cannot export VM "${def.name}" to "${path}"`, async () => {
    const written = allDisks(def).filter(({ device }) => device !== DiskDevice.cdrom);
    const disks = await original.contents(written.map(({ path }) => path));
    if (isDryRun) return await o.storage.appliances.requireFree(path);
    const describe = (files: Parameters<typeof printOvf>[1]) => printOvf(def, files);
    await o.storage.appliances.write(path, {
      disks,
      describe,
      check: original.requireUnchanged,
      signal: control?.signal,
    });
  });
}
