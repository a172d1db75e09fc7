// SPDX-License-Identifier: GPL-2.0-or-later
import { msg, safe, withListFields } from "../../model/message.ts";
import type { DomainContext } from "../../domain_xml/context.ts";
import { portableMachine } from "../../domain_xml/copies/substitutes.ts";
import { DiskBus, DiskDevice, DiskManagement, DiskProvisioning, Firmware } from "../../model/enums.ts";
import { DESCRIPTION_MAX, DISK_MAX_MIB, NAME_MAX, RELAXED_ITEMS_MAX } from "../../model/limits.ts";
import { impliedGenid } from "../../model/definition/generation_id.ts";
import { normaliseVmdef } from "../../model/definition/normalise.ts";
import { withNeededLimits, withoutUntrusted } from "../../model/definition/recreation.ts";
import {
  isEnvironmentFile,
  isImportedCd,
  locatedPath,
  nicWarning,
  type OvaChoice,
  type OvaProposal,
  sourceIn,
  sourceName,
} from "../../model/storage/ova.ts";
import { IMAGES_ROOT, SHARED_ROOT } from "../../model/paths.ts";
import type { Disk } from "../../model/vm.ts";
import { ceilSize } from "../../model/sizes.ts";
import { onStorage } from "../../posix/storage_error.ts";
import type { Storage } from "../../storage/host/storage.ts";
import { toMiB } from "../../storage/image.ts";
import { type DataRange, overlap } from "../../storage/formats/disks.ts";
import { refuse } from "../../storage/formats/slice.ts";
import type { ImportSource } from "../../storage/images/import_source.ts";
import { findShortDisks, runningSigns } from "./disk_checks.ts";
import type { ForeignDisk, ForeignVm } from "./foreign_vm.ts";
import {
  bootControllerWarnings,
  lossesOf,
  readOnlyWarnings,
  settingWarnings,
  skipBackupWarnings,
} from "./losses.ts";
import { sourceObstacles } from "./obstacles.ts";
import { readOvf } from "./ovf.ts";
import { locateVolume, readProxmoxSource } from "./proxmox_source.ts";
import { readVmx } from "./vmx.ts";
import { vmDirectory } from "../../model/definition/new_paths.ts";
import { DEFAULT_CPU_MODEL, type HostResources, withHostSettings } from "./host_settings.ts";
import { isSet, RESERVED_FIELDS } from "../../model/vm_fields.ts";

const DISKS_MAX = 256;
/** VMware lists absent devices too, and Proxmox repeats the keys in each snapshot. */
const DEVICE_KEYS_MAX = 2_048;
const DEVICE_KEY = /^[ \t]*(?:net|ethernet|ide|sata|scsi|virtio|nvme|hostpci|pcipassthru|usb)\d+(?::\d+)?/gim;

/** See VmUseCases.readOva. */
export async function propose(
  { appliances, pools }: Pick<Storage, "appliances" | "pools">,
  path: string,
  choice: OvaChoice,
  isUnused: (uuid: string) => Promise<boolean>,
  host: Pick<DomainContext, "arch" | "offer" | "clusterMachines"> & HostResources,
): Promise<OvaProposal> {
  return await onStorage(`Cannot read "${sourceName(path)}"`, async () => {
    await using source = await appliances.open(path);
    const vm = await readForeignVm(source, choice), { def, nics, environment } = vm;
    if (vm.arch && vm.arch !== host.arch) refuse(`it is a VM for ${vm.arch}, and this host is ${host.arch}`);
    // An export often returns to the cluster that has its original, or remains of it.
    const uuid = vm.isUuidOptional && vm.uuid && !await isUnused(vm.uuid) ? undefined : vm.uuid;
    const machine = def.machine && !vm.isOwn ? portableMachine(def.machine, host) : def.machine;
    const name = importedName(vm.def.name ?? "", vm.isOwn);
    const located = await Array.fromAsync(vm.disks, (disk) => locate(source, disk, choice));
    const directory = vmDirectory(name, SHARED_ROOT, await pools.takenFor(name));
    const [osdisk = refuse("its VM has no disk"), ...disks] = await disksOf(source, located, directory);
    const found = normaliseVmdef({
      ...def,
      ...{ name, osdisk, disks, machine },
      cpudef: { model: DEFAULT_CPU_MODEL, ...def.cpudef },
      description: def.description?.replace(/(?![\n\t])\p{Cc}/gu, "").slice(0, DESCRIPTION_MAX) || undefined,
      genid: def.genid || (vm.isOwn ? "" : impliedGenid(def.os)),
      secure_boot: def.secure_boot || undefined,
      tpm: def.tpm || undefined,
    });
    const own = vm.isOwn ? withoutUntrusted(found) : undefined;
    const fitted = own
      ? { def: withNeededLimits(own.def), dropped: [] }
      : await withHostSettings(found, vm.facts ?? {}, host);
    const reserved = choice.isScoped ? RESERVED_FIELDS.filter((name) => isSet(fitted.def, name)) : [];
    const vmdef = { ...fitted.def, ...Object.fromEntries(reserved.map((name) => [name, undefined])) };
    const dropped = [
      ...lossesOf(vm),
      ...fitted.dropped,
      ...reserved.length > 0 ? [`settings ${reserved.join(", ")}, which a scoped token cannot choose`] : [],
      ...uuid === vm.uuid
        ? []
        : [`UUID, which ${vm.isOwn ? "its original" : "another VM"} has in this cluster`],
      ...machine === def.machine
        ? []
        : [`machine type ${def.machine}, which not all hosts have; it gets their newest ${machine}`],
      ...def.firmware === Firmware.uefi && !vm.hasVariables
        ? ["UEFI variables; the guest may need a new boot entry"]
        : [],
      ...def.tpm && !vm.hasTpmState ? ["TPM state; BitLocker will ask for its recovery key"] : [],
    ];
    const lost = dropped.map((what) => msg`not imported: ${what}`);
    const cds = vmdef.disks.filter(isImportedCd);
    const files = located.flatMap(({ file, device }) => file && device !== DiskDevice.cdrom ? file : []);
    const locks = await runningSigns(source, vm, files);
    const written = located.filter(({ device }) => device !== DiskDevice.cdrom);
    const obstacles = sourceObstacles(vm.facts, await findShortDisks(source, written));
    const bases = await Array.fromAsync(files, (file) => source.backingFile(file));
    return {
      ...locks.length > 0 && { locks },
      ...obstacles.length > 0 && { obstacles },
      ...bases.some(Boolean) && { live: true },
      path: source.path,
      vmdef: { ...vmdef, disks: vmdef.disks.filter((disk) => !cds.includes(disk)) },
      cds,
      nics,
      uuid,
      environment,
      ...vm.stateDatastores && { datastores: vm.stateDatastores },
      restore_domain: vm.restoresDomain || undefined,
      // They only repeat the files of the user.
      ...withListFields(
        "warnings",
        [
          ...vm.notes ?? [],
          ...own?.notes ?? [],
          ...lost,
          ...settingWarnings(vm.facts),
          ...skipBackupWarnings(vm.disks),
          ...vm.isOwn ? [] : readOnlyWarnings(vm.disks),
          ...bootControllerWarnings(vm.facts, vmdef),
          ...nics.map(nicWarning),
        ].map(safe),
      ),
    };
  });
}

/** It is also the name of its disks' directory. */
export function importedName(name: string, isOwn: boolean = false): string {
  const plain = name.replace(isOwn ? /[/\p{Cc}]+/gu : /[^\p{L}\p{M}\p{N}_.]+/gu, "-").replace(/^[-.]+/, "");
  return [...plain].slice(0, NAME_MAX).join("").trim() || "appliance";
}

/** @throws VirtxError invalid */
export async function readForeignVm(source: ImportSource, choice: OvaChoice): Promise<ForeignVm> {
  const text = await source.descriptor();
  if (new Set(text.match(DEVICE_KEY)).size > DEVICE_KEYS_MAX) refuse("its VM has too many devices");
  const vm = await readFormat(source, text, choice);
  if (vm.disks.length > DISKS_MAX || vm.nics.length > RELAXED_ITEMS_MAX) {
    refuse("its VM has too many devices");
  }
  return /\.vmtx$/i.test(source.path) ? { ...vm, facts: { ...vm.facts, isTemplate: true } } : vm;
}

async function readFormat(source: ImportSource, text: string, choice: OvaChoice): Promise<ForeignVm> {
  if (source.format === "ova" || source.format === "ovf") return readOvf(text, choice);
  if (choice.vm || choice.size) refuse("--vm and --size are only for OVA and OVF");
  if (source.format === "vmx") return readVmx(text);
  return await readProxmoxSource(source, text, choice);
}

/** Gives a disk in a datastore its whole path. Only the user may lead an import out of its folder. */
async function locate(
  source: ImportSource,
  { datastore, ...disk }: ForeignDisk,
  { datastores = {} }: OvaChoice,
): Promise<ForeignDisk> {
  const { file = "" } = disk;
  if (source.format === "conf") {
    return { ...disk, file: await locateVolume(source, { datastore, file }, datastores) };
  }
  if (datastore === undefined) {
    return locatedPath(sourceIn("", file).slice(1))
      ? refuse(`"${file}" is outside its archive or folder`)
      : disk;
  }
  if (Object.hasOwn(datastores, datastore)) return { ...disk, file: `${datastores[datastore]}/${file}` };
  // VMware gives the first disk in each datastore the same name, so a file beside the VMX proves nothing.
  refuse(
    `disk "${file}" is outside its folder, in datastore "${datastore}"; mount it below ${IMAGES_ROOT}, and ` +
      `pass --datastore ${datastore}=DIRECTORY`,
  );
}

/** The disks, then the CDs. They are on SATA by default, because the guest may lack virtio drivers. */
async function disksOf(
  source: ImportSource,
  located: readonly ForeignDisk[],
  directory: string,
): Promise<Partial<Disk>[]> {
  const disks: Partial<Disk>[] = [], cds: Partial<Disk>[] = [];
  const used: DataRange[] = [];
  for (const { file, declaredBytes: _, ...disk } of located) {
    const measured = file === undefined ? undefined : await source.measure(file);
    // An OVF may make several disks from one image. A hypervisor's own disks are written to.
    if (source.isInPlace && disk.device !== DiskDevice.cdrom) {
      const ranges = measured?.ranges ?? [];
      const shared = ranges.find((range) => used.some((other) => overlap(range, other)));
      if (shared) {
        refuse(
          `disk "${file}" and another one both have their data in "${shared.name}". ` +
            (source.format === "conf"
              ? "Give each storage its own directory with --datastore"
              : "If you have renamed a disk's files, change their names in the VMX and in its descriptor too"),
        );
      }
      used.push(...ranges);
    }
    const common = {
      bus: DiskBus.sata,
      ...disk,
      size: Math.max(disk.size ?? 0, toMiB(measured?.bytes ?? 0)),
      // Its content comes from this import alone.
      ...{
        source: file && sourceIn(source.path, file),
        image: undefined,
        backup: undefined,
        linked: undefined,
      },
    };
    if (!(common.size <= DISK_MAX_MIB)) refuse(`its disk of ${ceilSize(common.size)} is too large`);
    if (disk.device === DiskDevice.cdrom) {
      const stem = isEnvironmentFile(disk.path ?? "") ? "ovf-env" : "cd";
      cds.push({ ...common, path: file ? `${directory}/${stem}${cds.length}.iso` : "", size: 0 });
    } else {
      if (common.size === 0) refuse(`its descriptor gives no capacity for disk ${file ?? disks.length}`);
      const path = `${directory}/disk${disks.length}.${disk.path?.endsWith(".raw") ? "raw" : "qcow2"}`;
      disks.push({ prov: DiskProvisioning.thin, ...common, path, man: DiskManagement.managed });
    }
  }
  return [...disks, ...cds];
}
