// SPDX-License-Identifier: GPL-2.0-or-later
/** Turns OVA files into definitions, and VMs into OVA files. */
import { printOvf, readOvf } from "../../domain_xml/ovf.ts";
import { parseDomainXml } from "../../domain_xml/parse.ts";
import type { Mode } from "../../model/dry_run.ts";
import { DiskDevice, DiskManagement, DiskProvisioning } from "../../model/enums.ts";
import { VirtxError } from "../../model/error.ts";
import { NAME_MAX } from "../../model/limits.ts";
import { normaliseVmdef } from "../../model/normalise.ts";
import type { OvaProposal } from "../../model/ova.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import { allDisks, type Disk } from "../../model/vm.ts";
import { onStorage } from "../../posix/storage_error.ts";
import { toMiB } from "../../storage/image.ts";
import type { Storage } from "../../storage/storage.ts";
import type { OperationControl } from "../operations/operation_handle.ts";
import { Original, type OriginalOptions } from "./clones.ts";

/** See VmUseCases.readOva. */
export async function readOva(
  { appliances }: Pick<Storage, "appliances">,
  path: string,
): Promise<OvaProposal> {
  return await onStorage(`Cannot read "${path}"`, async () => {
    const found = readOvf(await appliances.descriptor(path));
    const name = found.name.replace(/[^\w.]+/g, "-").replace(/^[-.]+/, "").slice(0, NAME_MAX) || "appliance";
    const disks: Disk[] = [];
    for (const { file, bus } of found.disks) {
      if (file === undefined) continue;
      disks.push({
        path: `${IMAGES_ROOT}/${name}/disk${disks.length}.qcow2`,
        device: DiskDevice.disk,
        bus,
        man: DiskManagement.managed,
        prov: DiskProvisioning.thin,
        size: toMiB((await appliances.disk(path, file)).bytes),
        source: `${path}/${file}`,
      });
    }
    if (disks.length === 0) throw new VirtxError("invalid", "its VM has no disk");
    const vmdef = normaliseVmdef({
      name,
      cpudef: { model: "host-model", cores: found.cpus },
      memory: { total: found.memoryMiB },
      osdisk: disks[0],
      disks: disks.slice(1),
      firmware: found.firmware,
      os: found.isWindows ? "windows" : undefined,
    });
    const warnings = [
      ...found.networks.map((network) => `its NIC on "${network}" is left out`),
      ...disks.length < found.disks.length ? ["its disks without a file are left out"] : [],
    ];
    return { vmdef, warnings };
  });
}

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
