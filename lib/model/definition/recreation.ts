// SPDX-License-Identifier: GPL-2.0-or-later
/** Definitions that bring back a VM which has existed, whichever tool made it. */
import { quoteIfNeeded } from "../../std/quote.ts";
import { DiskDevice, DiskManagement, DiskProvisioning } from "../enums.ts";
import { IMAGES_ROOT, isBelow } from "../paths.ts";
import { Issues } from "../rules.ts";
import { allDisks, type Disk, isCopy, isWritten, type Vmdef } from "../vm.ts";
import { isKeptDisk } from "./kept.ts";
import { isShapeLimit, looksLikePath } from "./shape_limits.ts";
import { validateVmdef } from "./validate.ts";
import { validateDisk } from "./validate_disk.ts";

export function withStrictLimits({ relaxed_limits: _, ...def }: Vmdef): Vmdef {
  return def;
}

/**
 * Sets `relaxed_limits` if the definition needs it, and only then.
 * @param old see validateVmdef
 */
export function withNeededLimits(def: Vmdef, old?: Vmdef): Vmdef {
  const strict = withStrictLimits(def);
  const isNeeded = validateVmdef(strict, old).some((issue) => isShapeLimit(issue, strict));
  return isNeeded ? { ...strict, relaxed_limits: true } : strict;
}

/** Leaves out the media and the texts that no request may name, and says so. */
export function withoutUntrusted(def: Vmdef): { readonly def: Vmdef; readonly notes: readonly string[] } {
  const media = new Map(
    allDisks(def).flatMap((disk) => {
      const why = whyNotAttachable(disk);
      return why === undefined ? [] : [[disk.path, why] as const];
    }),
  );
  const { oem = [], ...strings } = def.smbios ?? {};
  const texts = [...Object.values(strings), ...oem].filter(looksLikePath);
  const smbios = {
    ...Object.fromEntries(Object.entries(strings).filter(([, text]) => !looksLikePath(text))),
    ...!oem.every(looksLikePath) && { oem: oem.filter((text) => !looksLikePath(text)) },
  };
  return {
    def: { ...withoutMedia(def, [...media.keys()]), ...texts.length > 0 && { smbios } },
    notes: [
      ...Array.from(media, ([path, why]) => `${quoteIfNeeded(path)} is left out: ${why}`),
      ...texts.map((text) => `the SMBIOS string ${JSON.stringify(text)} is left out: it looks like a path`),
    ],
  };
}

/** Undefined also for a disk whose data is copied. */
function whyNotAttachable(disk: Disk): string | undefined {
  if (disk.path === "" || isWritten(disk) || isCopy(disk)) return undefined;
  if (isKeptDisk(disk)) return "it is in no pool";
  if (disk.readonly && !isBelow(disk.path, IMAGES_ROOT)) return "only a file can be attached read-only";
  const issues = new Issues();
  validateDisk(issues, "disk", disk);
  const issue = issues.found.find(({ field }) => field === "disk.path");
  return issue && `its path ${issue.message}`;
}

/** Ejects or detaches the CDs and shared disks with these paths. */
export function withoutMedia(def: Vmdef, paths: readonly string[]): Vmdef {
  const [osdisk = def.osdisk, ...disks] = allDisks(def).flatMap((disk): Disk[] => {
    if (!paths.includes(disk.path)) return [disk];
    const empty = { path: "", man: DiskManagement.unmanaged, prov: DiskProvisioning.none, size: 0 };
    return disk.device === DiskDevice.cdrom ? [{ ...disk, ...empty }] : [];
  });
  return { ...def, osdisk, disks };
}
