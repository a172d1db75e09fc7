// SPDX-License-Identifier: GPL-2.0-or-later
/** Puts into words what a VM loses by its import, whichever source it comes from. */
import { basename } from "node:path/posix";
import { DiskBus, enumName } from "../../model/enums.ts";
import { type MessageLike, msg } from "../../model/message.ts";
import { isWindows } from "../../model/definition/os_profile.ts";
import type { Vmdef } from "../../model/vm.ts";
import { listed } from "../../std/listed.ts";
import type { ForeignDisk, ForeignVm } from "./foreign_vm.ts";
import type { HostDevice, SourceFacts } from "./source_facts.ts";

const KEYS_MAX = 200;
const DEVICE_KINDS = { pci: "PCI device", usb: "USB device", directory: "directory" } as const;

/**
 * What a file must not decide by itself, since it starts VMs or puts them under jobs and firewalls. The keys
 * are those of an import plan, which omits the warning if it has the key.
 */
export const SETTING_WARNINGS = {
  autostart: "not imported: start at boot; --autostart sets it",
  start_order: "not imported: start order; --start-order sets it",
  start_delay: "not imported: start delay; --start-delay sets it",
  deletion_protection: "not imported: protection; --deletion-protection sets it",
  tags: "not imported: tags; --tag sets them",
} as const;

/** All that it has and that cannot be imported. */
export function lossesOf({ dropped, facts = {} }: Pick<ForeignVm, "dropped" | "facts">): MessageLike[] {
  const { hostDevices = [], keysNotCarried = [] } = facts;
  return [
    ...dropped,
    ...hostDevices.map((device) => `${deviceText(device)} of its host; a resource mapping can replace it`),
    ...keysNotCarried.length > 0 ? [`settings ${listed(keysNotCarried, KEYS_MAX)}`] : [],
  ];
}

/** The same as warnings, for a VM that cannot be proposed. */
export function lossWarnings(vm: Pick<ForeignVm, "dropped" | "facts">): string[] {
  return lossesOf(vm).map((what) => msg`not imported: ${what}`.text);
}

export function deviceText({ key, kind, name, id, address }: HostDevice): string {
  const details = [name, id, address].filter(Boolean).join(", ");
  return `${DEVICE_KINDS[kind]} ${key}${details && ` (${details})`}`;
}

export function settingWarnings(facts: SourceFacts = {}): string[] {
  return [
    facts.startsAtBoot ? SETTING_WARNINGS.autostart : [],
    facts.startOrder !== undefined ? SETTING_WARNINGS.start_order : [],
    facts.startDelayS ? SETTING_WARNINGS.start_delay : [],
    facts.isProtected ? SETTING_WARNINGS.deletion_protection : [],
    facts.tags?.length ? SETTING_WARNINGS.tags : [],
  ].flat();
}

/** Names the disks that backups here will leave out, as those of the source did. */
export function skipBackupWarnings(disks: readonly ForeignDisk[]): string[] {
  return disks.filter(({ skip_backup }) => skip_backup).map(({ file = "" }) =>
    `disk "${basename(file)}" gets skip-backup, so backups leave it out`
  );
}

/** Names the disks that are treated as shared from now on. */
export function readOnlyWarnings(disks: readonly ForeignDisk[]): string[] {
  return disks.filter(({ readonly }) => readonly).map(({ file = "" }) =>
    `disk "${basename(file)}" stays read-only, so backups leave it out, and it outlives the VM`
  );
}

/** A guest often loads only the driver of the controller that it was installed on. */
export function bootControllerWarnings(
  { formerBootController, isOtherSystem }: SourceFacts = {},
  { os, osdisk: { bus } }: Pick<Vmdef, "os" | "osdisk">,
): string[] {
  if (!formerBootController) return [];
  const isSata = bus === DiskBus.sata;
  const change = `its boot disk moves from ${formerBootController} to ${
    isSata ? "SATA" : enumName(DiskBus, bus)
  }`;
  if (isWindows(os)) {
    const preparation = isSata
      ? 'run "sc.exe config storahci start= boot" in it (msahci before Windows 8)'
      : "install its driver, and boot it once with a spare disk on such a controller";
    return [`${change}. Before the shutdown, ${preparation}, or it may stop with INACCESSIBLE_BOOT_DEVICE`];
  }
  if (isOtherSystem) {
    return [
      `${change}. Before the shutdown, make sure that the guest has that driver, and mounts its disks by label`,
    ];
  }
  return [
    `${change}. Before the shutdown, put ${
      isSata ? "the driver ahci" : "that driver"
    } into a Linux guest's ` +
    'initramfs (on RHEL and SUSE: "dracut --force --no-hostonly"), and replace the names from ' +
    "/dev/disk/by-id and by-path in its fstab with UUIDs",
  ];
}
