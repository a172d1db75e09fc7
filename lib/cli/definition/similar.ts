// SPDX-License-Identifier: GPL-2.0-or-later
import { needsLease, supports } from "../../model/storage/disk_ref.ts";
import { DiskDevice, DiskManagement } from "../../model/enums.ts";
import { IMAGE_FIELD } from "../../model/storage/image.ts";
import { isKeptNet } from "../../model/definition/kept.ts";
import { allDisks, type Disk, isWritten, vcpus, type Vmdef } from "../../model/vm.ts";
import { copyDefinition } from "./copy.ts";
import { definitionFromFlags } from "./flags.ts";
import { withNeededLimits } from "../../model/definition/recreation.ts";

/**
 * A new VM like another one, with empty disks. What a form has no field for comes from the original.
 * @param form has the name, the CPU count, the memory, the firmware, the size and image of the OS disk, a CD,
 * the network of the first NIC, and with an image the login
 * @throws VirtxError invalid
 */
export function similarDefinition(original: Vmdef, form: Vmdef): Vmdef {
  const managed = (disk: Disk): Disk => isWritten(disk) ? { ...disk, man: DiskManagement.managed } : disk;
  const { size, image } = form.osdisk;
  const hasOsDisk = isWritten(original.osdisk) && isRepeatable(original.osdisk);
  const copy = copyDefinition({
    ...withNeededLimits(original),
    osdisk: hasOsDisk ? managed(original.osdisk) : form.osdisk,
    disks: allDisks(original).slice(hasOsDisk ? 1 : 0).filter(isRepeatable).map(managed),
  }, form.name);
  const [first, ...others] = copy.nets;
  const isSameCount = vcpus(form.cpudef) === (copy.cpudef.online ?? vcpus(copy.cpudef));
  return definitionFromFlags({
    cpus: isSameCount ? undefined : String(vcpus(form.cpudef)),
    cpuModel: copy.cpudef.model || form.cpudef.model,
    cdrom: form.disks.map(({ path }) => path),
    cloudInit: image === undefined ? undefined : { user: "", ssh_keys: [], ...form.cloud_init },
  }, {
    ...copy,
    memory: {
      ...copy.memory,
      total: form.memory.total,
      max: copy.memory.max && Math.max(copy.memory.max, form.memory.total),
    },
    firmware: form.firmware,
    user_data: form.user_data,
    secure_boot: copy.secure_boot && form.firmware === copy.firmware,
    osdisk: { ...copy.osdisk, size, ...image !== undefined && { image } },
    nets: [
      ...form.nets.map((net) => ({ ...first ?? net, name: net.name, nettype: net.nettype })),
      ...others.filter((net) => !isKeptNet(net)),
    ],
    custom: [...form.custom, ...copy.custom.filter(({ name }) => name !== IMAGE_FIELD)],
  });
}

/** The devices that {@link similarDefinition} leaves out, because a second one cannot be created. */
export function unrepeatableDevices(original: Vmdef): readonly string[] {
  return [
    ...allDisks(original).filter((disk) => disk.path !== "" && !isRepeatable(disk)).map(({ path }) => path),
    ...original.nets.filter(isKeptNet).map(({ name }) => name),
  ];
}

function isRepeatable({ path, device, size, readonly = false }: Disk): boolean {
  return device === DiskDevice.cdrom || readonly ||
    size > 0 && (supports(path, "create") || !needsLease(path));
}
