// SPDX-License-Identifier: GPL-2.0-or-later
import { asNewFile, inherited, withNewFiles, withOwnIdentity } from "../../model/definition/second_vm.ts";
import { VirtxError } from "../../model/error.ts";
import { type Image, IMAGE_FIELD } from "../../model/storage/image.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";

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
  return withNewFiles({ ...own, custom }, disks, pool);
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
