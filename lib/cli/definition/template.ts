// SPDX-License-Identifier: GPL-2.0-or-later
import { asNewFile, inherited, withNewFiles, withOwnIdentity } from "../../model/definition/second_vm.ts";
import { impliedGenid } from "../../model/definition/generation_id.ts";
import { VirtxError } from "../../model/error.ts";
import { type Image, IMAGE_FIELD, imagePart } from "../../model/storage/image.ts";
import { allDisks, type Disk, isWritten, type Vmdef } from "../../model/vm.ts";
import { withNeededLimits } from "../../model/definition/recreation.ts";

/** A new VM from a template. @throws VirtxError invalid: the image is none */
export function templateDefinition({ name: template, vmdef }: Image, name: string, pool?: string): Vmdef {
  if (vmdef === undefined) {
    throw new VirtxError("invalid", `Image ${template} is not a template; use it with --image`);
  }
  const disks = allDisks(vmdef).map((disk) => disk.image === undefined ? disk : asNewFile(disk));
  const own = withOwnIdentity(inherited(vmdef, "instance"), name);
  const custom = [...own.custom.filter((field) => field.name !== IMAGE_FIELD), {
    name: IMAGE_FIELD,
    value: template,
  }];
  const def = withNewFiles({ ...own, custom, genid: own.genid || impliedGenid(own.os) }, disks, pool);
  // Another tool may have made its original. Only the name is new.
  return withNeededLimits({ ...def, name: "template" }).relaxed_limits
    ? { ...def, relaxed_limits: true }
    : def;
}

/**
 * What a VM may have got from a template that no longer exists. Undefined if it was not made from that.
 * @param ownPaths of the disks that its file adds
 */
export function inPlaceOfTemplate(
  template: string,
  vm: Vmdef,
  ownPaths: readonly unknown[],
): Vmdef | undefined {
  const isCopied = ({ origin = "" }: Disk): boolean => imagePart(origin).name === template;
  if (!isCopied(vm.osdisk)) return undefined;
  const [osdisk = vm.osdisk, ...disks] = allDisks(vm)
    .filter((disk) => isCopied(disk) || !isWritten(disk) && !ownPaths.includes(disk.path))
    .map((disk) => isCopied(disk) ? { ...disk, image: disk.origin } : disk);
  return { ...vm, osdisk, disks };
}

/** Links the disks that are made from images to them. @throws VirtxError invalid: there is none */
export function withLinkedDisks(def: Vmdef): Vmdef {
  if (allDisks(def).every(({ image }) => image === undefined)) {
    throw new VirtxError("invalid", "--linked needs --template or --image");
  }
  const [osdisk = def.osdisk, ...disks] = allDisks(def).map((disk) =>
    disk.image && !disk.keep ? { ...disk, linked: true } : disk
  );
  return { ...def, osdisk, disks };
}
