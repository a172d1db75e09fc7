// SPDX-License-Identifier: GPL-2.0-or-later
/** Plans a restore that creates a VM: a deleted one again, or a copy. */
import { withFreeNumbers } from "../../../../model/definition/free_paths.ts";
import { isKeptNet } from "../../../../model/definition/kept.ts";
import { withNeededLimits, withoutMedia, withoutUntrusted } from "../../../../model/definition/recreation.ts";
import {
  copyNotes,
  inherited,
  withNewFiles,
  withOwnIdentity,
} from "../../../../model/definition/second_vm.ts";
import { withNics } from "../../../../model/definition/without_nics.ts";
import { judgeBackup } from "../../../../model/storage/backup_verdict.ts";
import {
  type CustomField,
  type DefinitionVerdict,
  isWritten,
  namedDisks,
  type Net,
  type Vmdef,
} from "../../../../model/vm.ts";
import {
  damageNotes,
  type DiskChoice,
  disksOfThen,
  doubtNotes,
  excludedPaths,
  partialNotes,
  restoredDisk,
  type RestorePlan,
  type RestoreSource,
} from "./plan.ts";
import { quoteIfNeeded } from "../../../../std/quote.ts";
import { changesFirmware } from "../../../../model/definition/firmware.ts";
import { Firmware } from "../../../../model/enums.ts";
import type { VideoModel } from "../../../../model/hardware.ts";

export interface NewVmChoice extends DiskChoice {
  /** Makes it a copy. Without it, the deleted VM gets its name and its addresses back. */
  readonly name?: string | undefined;
  /** Added to those in the backup, or in their place. */
  readonly custom?: readonly CustomField[] | undefined;
  readonly hardware?: HardwareChoice | undefined;
}

/** The settings that may keep a VM from running on the hosts of today. They replace those in the backup. */
export interface HardwareChoice {
  readonly machine?: string | undefined;
  readonly video?: VideoModel | undefined;
  readonly cpu_model?: string | undefined;
  readonly firmware?: Firmware | undefined;
  readonly secure_boot?: boolean | undefined;
  readonly tpm?: boolean | undefined;
}

/** A VM with the disks of a backup, without what only virsh can give a VM. @throws VirtxError invalid */
export function planNewVm(source: RestoreSource, choice: NewVmChoice = {}): RestorePlan {
  const { backup } = source;
  const { name, custom: added = [] } = choice;
  const chosen = withHardware(backup.vmdef, choice.hardware);
  const vmdef = choice.nets ? withNics(chosen, choice.nets) : chosen;
  const { nets } = vmdef;
  const excluded = excludedPaths(backup, choice);
  const disks = disksOfThen(backup).filter(({ path }) => !excluded.includes(path)).flatMap((disk) => {
    const saved = backup.disks.find(({ path }) => path === disk.path);
    return saved ? restoredDisk(disk, backup, saved, choice) : isWritten(disk) ? [] : disk;
  });
  // The disks have gone back in time.
  const own = name === undefined
    ? { ...vmdef, genid: vmdef.genid && "auto" }
    : withOwnIdentity(inherited(vmdef, "copy"), name);
  // In the VM's older files, a path must not come to mean another of its disks.
  const formerPaths = name === undefined ? disksOfThen(backup).map(({ path }) => path) : [];
  // Another tool may have given the VM a name with a slash. A new name cannot have one.
  const nameInPaths = name ?? vmdef.name.replaceAll("/", "-");
  const placed = withNewFiles(own, disks, choice.pool, nameInPaths, formerPaths);
  // Here, the paths of another cluster's CDs and shared disks may be anybody's data.
  const foreign = backup.pulled
    ? disks.filter((disk) => disk.path && !disk.backup).map(({ path }) => path)
    : [];
  const whole = withoutUntrusted(withoutMedia(placed, foreign));
  const custom = [...own.custom.filter((field) => added.every(({ name }) => name !== field.name)), ...added];
  return {
    vmdef: withNeededLimits({
      ...whole.def,
      nets: nets.filter((net) => !isKeptNet(net)).map((net) =>
        name === undefined ? net : forCopy(net, backup.vmdef.nets)
      ),
      custom,
    }),
    formerPaths,
    notes: [
      ...partialNotes(source, choice),
      ...doubtNotes(source),
      ...damageNotes(source, choice),
      ...hardwareNotes(backup.vmdef, vmdef),
      ...judgeBackup(backup).skipped.map((path) => `${quoteIfNeeded(path)} is left out: it has skip-backup`),
      ...foreign.map((path) => `${quoteIfNeeded(path)} is left out: it is a file of another cluster`),
      ...whole.notes,
      ...nets.filter(isKeptNet).map(({ name }) =>
        `the NIC on ${name} is left out; --net connects it elsewhere`
      ),
      ...name === undefined ? [] : copyNotes(backup.vmdef, { ...own, custom }),
    ],
  };
}

/**
 * Adapts a plan to its host: leaves out the CDs and shared disks that it cannot attach, since a backup has
 * only their paths, and renumbers the new files whose paths are taken.
 * @param check makes a dry run of the create
 */
export async function fittedToHost(
  { vmdef, notes, formerPaths }: RestorePlan,
  check: (vmdef: Vmdef) => Promise<Pick<DefinitionVerdict, "obstacles" | "warnings"> | undefined>,
): Promise<RestorePlan> {
  const media = namedDisks(vmdef).filter(([, { path, backup }]) => path !== "" && !backup);
  const obstacles = media.length === 0 ? [] : (await check(vmdef))?.obstacles ?? [];
  const missing = media.flatMap(([name, { path }]) => {
    const obstacle = obstacles.find(({ field }) => field === `${name}.path`);
    return obstacle ? { path, why: obstacle.message } : [];
  });
  return {
    vmdef: await withFreeNumbers(
      withoutMedia(vmdef, missing.map(({ path }) => path)),
      [],
      check,
      formerPaths,
    ),
    notes: [...notes, ...missing.map(({ path, why }) => `${quoteIfNeeded(path)} is left out: ${why}`)],
  };
}

function withHardware(def: Vmdef, choice: HardwareChoice | undefined): Vmdef {
  if (choice === undefined) return def;
  const { machine = def.machine, video = def.video, firmware = def.firmware, tpm = def.tpm } = choice;
  const { cpu_model: model = def.cpudef.model } = choice;
  const { secure_boot: isSecure = firmware === Firmware.uefi && def.secure_boot } = choice;
  const { machine: _machine, video: _video, tpm: _tpm, secure_boot: _secure, ...others } = def;
  return {
    ...others,
    cpudef: { ...def.cpudef, model },
    firmware,
    ...machine && { machine },
    ...video !== undefined && video !== "virtio" && { video },
    ...tpm && { tpm },
    ...isSecure && { secure_boot: true },
  };
}

function hardwareNotes(saved: Vmdef, def: Vmdef): readonly string[] {
  const losesVariables = saved.firmware === Firmware.uefi && changesFirmware(def, saved);
  return [
    ...saved.tpm && !def.tpm
      ? ["the TPM's state stays in the backup, so disks that the TPM unlocked need their recovery key"]
      : [],
    ...losesVariables
      ? ["the UEFI variables stay in the backup, so the guest may need a new boot entry"]
      : [],
  ];
}

function forCopy(net: Net, originals: readonly Net[]): Net {
  const original = originals.find(({ mac }) => mac === net.mac);
  if (!original) return net;
  const { ip, extra_ips = [], ...others } = net;
  const extras = extra_ips.filter((one) => !original.extra_ips?.includes(one));
  return {
    ...others,
    ...ip && ip !== original.ip && { ip },
    ...extras.length > 0 && { extra_ips: extras },
    mac: "",
  };
}
