// SPDX-License-Identifier: GPL-2.0-or-later
import { imagePart } from "../../model/storage/image.ts";
import { withStack } from "../../model/stack.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { once } from "../../std/once.ts";
import { libraryOf } from "../changes/definition_input.ts";
import { imageSizesFor, type Library, withBase } from "../definition/base.ts";
import { definitionFromFlags } from "../definition/flags.ts";
import { requirePools } from "../definition/pools.ts";
import { readDefinition, type ReadOptions } from "../definition/read.ts";
import { type Fields, isAwaited, type Site } from "./kind.ts";
import { newPools } from "./storage.ts";
import type { KeptDisk } from "../../model/api.gen.ts";
import { keptDisksOf } from "../../client/kept_disks.ts";
import { askForKeptDisks } from "../../model/definition/kept_disks.ts";

/** Stands for the size of an image until it is added. */
export const UNKNOWN_MIB = 1;

/** A VM's definition as a file has it, with its preset or template written out. */
export interface VmFile {
  readonly fields: Fields;
  /** For a new VM: the kept disks that it gets. */
  readonly kept: readonly KeptDisk[];
  /** @throws VirtxError invalid */
  readonly read: (options: ReadOptions) => Vmdef;
  /** Learns the sizes of the images that this run has added. */
  readonly refresh: () => Promise<void>;
}

/** Reads the definitions of one run, which can use the presets, pools and images of the same files. */
export class VmFiles {
  readonly #site: Site;
  readonly #library: Library;
  readonly #later: Pick<Library, "images">;

  constructor(site: Site) {
    this.#site = site;
    const context = { cluster: () => Promise.resolve(site.cluster), err: site.err };
    const pools = once(() => newPools(site));
    this.#later = libraryOf(context);
    this.#library = libraryOf(context, {
      preset(name) {
        const { wanted } = site.planned.get(`preset/${name}`) ?? {};
        return wanted && { name, flags: Object(wanted.flags) };
      },
      poolPath: (name) => pools().get(name) ?? pools().values().find((path) => path === name),
    });
  }

  /** @param old undefined for a new VM @throws VirtxError invalid */
  async open(name: string, written: Fields, old?: Vmdef): Promise<VmFile> {
    const isNew = old === undefined;
    await requirePools(written, name, this.#library, old);
    const fields: Fields = Object(await withBase(written, name, this.#library, isNew, old));
    let imageSizes = await imageSizesFor(fields, this.#library);
    for (const disk of [fields.osdisk, fields.disks].flat()) {
      const { image } = Object(disk);
      if (isAwaited(this.#site, `image/${image}`)) imageSizes?.set(image, UNKNOWN_MIB);
    }
    const mayInherit = isNew && [fields.osdisk, fields.disks].flat().some((disk) => Object(disk).keep);
    const read: VmFile["read"] = (options) =>
      definitionFromFlags({}, readDefinition(fields, name, { ...options, imageSizes }), options.old);
    return {
      fields,
      kept: mayInherit ? await this.#keptFor(withStack(read({ name }), this.#site.stack)) : [],
      read,
      refresh: async () => void (imageSizes = await imageSizesFor(fields, this.#later)),
    };
  }

  async #keptFor(def: Vmdef): Promise<readonly KeptDisk[]> {
    const { cluster, replaced, warn } = this.#site;
    const { items, notes } = await askForKeptDisks(def, keptDisksOf(cluster), replaced?.vm?.uuid);
    for (const note of notes) warn(`vm/${def.name}: ${note}`);
    return items;
  }
}

/** Whether a disk is made from an image that this run adds. */
export function usesNewImage(site: Site, def: Vmdef): boolean {
  return allDisks(def).some(({ image }) => image && isAwaited(site, `image/${imagePart(image).name}`));
}
