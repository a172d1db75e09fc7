// SPDX-License-Identifier: GPL-2.0-or-later
/** The `preset` or `template` of a definition file, which provides what the file leaves out. */
import { VirtxError } from "../../model/error.ts";
import { Issues } from "../../model/rules.ts";
import { type Image, IMAGE_FIELD } from "../../model/storage/image.ts";
import { didYouMean } from "../../model/suggest.ts";
import { allDisks, type Vmdef } from "../../model/vm.ts";
import { defaultTopology } from "./cpus.ts";
import { Field } from "./field.ts";
import { diskPairs } from "./flag_values.ts";
import type { DefinitionFlags } from "./flags.ts";
import { checkPreset } from "./preset.ts";
import { definitionTree } from "./print.ts";
import { invalidDefinition } from "./read.ts";
import { inPlaceOfTemplate, templateDefinition } from "./template.ts";
import { isWindows, profileOf } from "../../model/definition/os_profile.ts";

type Tree = Readonly<Record<string, unknown>>;

/** What a file can refer to. */
export interface Library {
  /** @throws VirtxError not_found */
  readonly preset: (name: string) => Promise<DefinitionFlags>;
  /** Reads a local file. @throws VirtxError invalid */
  readonly userData: (path: string) => Promise<string>;
  readonly images: () => Promise<readonly Image[]>;
  /** @throws VirtxError no_such_pool */
  readonly poolPath: (name: string) => Promise<string>;
}

/**
 * Writes the preset or template out. The library is only asked if the file names one.
 * @param isNew an existing VM keeps its record of the image that it was made from
 * @param old its definition, which stands in for a template that has been deleted
 * @throws VirtxError invalid
 */
export async function withBase(
  value: unknown,
  where: string,
  library: Library,
  isNew: boolean,
  old?: Vmdef,
): Promise<unknown> {
  if (!isTable(value)) return value;
  const { preset, template, ...own } = await withUserDataFile(value, where, library);
  const name = preset ?? template;
  if (name === undefined || name === null) return own;
  const field = name === preset ? "preset" : "template";
  const refuse = (message: string): VirtxError => invalidDefinition(where, [{ field, message }]);
  if (preset && template) throw refuse("cannot be combined with a template");
  if (typeof name !== "string") throw refuse("must be a name");
  try {
    const base =
      await (field === "preset" ? presetTree(name, library, own.os) : templateTree(name, library, own, old));
    const custom = Object.entries(customTable(base.custom)).filter(([key]) => isNew || key !== IMAGE_FIELD);
    return merged({ ...base, custom: Object.fromEntries(custom) }, own);
  } catch (error) {
    if (!(error instanceof VirtxError) || !["invalid", "not_found"].includes(error.kind)) throw error;
    const details = error.issues.map(({ field, message }) => `${field} ${message}`).join("; ");
    throw refuse(`cannot be used: ${details || error.message.replace(/^There/, "there")}`);
  }
}

async function withUserDataFile(
  { user_data_file: path, ...tree }: Tree,
  where: string,
  library: Library,
): Promise<Tree> {
  if (path === undefined || path === null) return tree;
  const refusal = (message: string): VirtxError =>
    invalidDefinition(where, [{ field: "user_data_file", message }]);
  if (typeof path !== "string") throw refusal("must be a path");
  if (tree.user_data) throw refusal("cannot be combined with user_data");
  return { ...tree, user_data: await library.userData(path) };
}

/** The sizes in MiB of all images and of templates' disks, if a disk of the file needs one. */
export async function imageSizesFor(
  value: unknown,
  { images }: Pick<Library, "images">,
): Promise<Map<string, number> | undefined> {
  const { osdisk, disks } = Object(value);
  if (![osdisk, disks].flat().some((disk) => disk?.image && !disk.size)) return undefined;
  return new Map((await images()).flatMap(({ name, size, vmdef }) => [
    [name, size] as const,
    ...(vmdef ? allDisks(vmdef) : []).flatMap(({ image, size }) => image ? [[image, size] as const] : []),
  ]));
}

async function presetTree(name: string, library: Library, os: unknown): Promise<Tree> {
  const preset = await library.preset(name);
  const flags = profileOf(os) ? { ...preset, os: String(os) } : preset;
  const { image } = flags;
  const { name: _, disks, memory, custom, ...tree } = definitionTree(
    checkPreset({ ...flags, disk: [], image: undefined }),
  );
  const issues = new Issues();
  const written = (flags.disk ?? []).map((text) => diskPairs(issues, "--disk", text));
  if (issues.found.length > 0) throw invalidDefinition(name, issues.found);
  if (image) written[0] = { image, ...written[0] };
  const located = await Array.fromAsync(
    written,
    async (disk) => disk.pool ? { ...disk, pool: await library.poolPath(String(disk.pool)) } : disk,
  );
  return {
    ...tree,
    // Only a choice may change the firmware of an existing VM.
    ...!flags.firmware && !flags.secureBoot && { firmware: null, secure_boot: null },
    genid: flags.genid ?? null,
    // The first disk, and a size that the preset lacks, are only those of checkPreset.
    memory: flags.memory ? memory : isTable(memory) ? { ...memory, size: null } : null,
    disks: [...located, ...[disks].flat().slice(1)],
    custom: { ...customTable(custom), ...image && { [IMAGE_FIELD]: image } },
  };
}

async function templateTree(name: string, library: Library, own: Tree, old?: Vmdef): Promise<Tree> {
  const images = await library.images();
  const image = images.find((one) => one.name === name);
  if (image === undefined) {
    const paths = [own.disks].flat().map((disk) => isTable(disk) ? disk.path : disk);
    const remains = old && inPlaceOfTemplate(name, old, paths);
    if (remains) return baseTree(remains);
    const hint = didYouMean(name, images.filter(({ vmdef }) => vmdef).map(({ name }) => name));
    throw new VirtxError("no_such_image", `there is no template "${name}"${hint}`);
  }
  if (!image.vmdef) throw new VirtxError("invalid", `"${name}" is an image; write disks: [{image: ${name}}]`);
  return baseTree(templateDefinition(image, "template"));
}

function baseTree(template: Vmdef): Tree {
  const { name: _, disks = [], ...tree } = definitionTree(template);
  // Without these, a VM's own disk may lie elsewhere, or have grown.
  const open = ({ path: _path, size: _size, ...disk }: Tree): Tree => disk;
  return {
    ...tree,
    // A new VM gets one of its own, and an existing one keeps what it has.
    ...isWindows(template.os) && { genid: null },
    disks: [disks].flat().map((disk) => isTable(disk) && disk.image ? open(disk) : disk),
  };
}

/** The file's keys replace those of the base, but for the tables and disks that it can amend. */
function merged(base: Tree, own: Tree): Tree {
  const { cpus, memory, cloud_init, custom, disks } = own;
  const model = String(Object(base.cpus).model);
  const amended = {
    cpus: typeof cpus === "number" ? defaultTopology(cpus, model) : isTable(cpus) && { model, ...cpus },
    memory: memory && isTable(base.memory) &&
      { ...base.memory, ...isTable(memory) ? memory : { size: memory } },
    cloud_init: isTable(cloud_init) && { ...Object(base.cloud_init), ...cloud_init },
    custom: custom instanceof Object && { ...customTable(base.custom), ...customTable(custom) },
    disks: Array.isArray(disks) && mergedDisks([base.disks].flat(), disks),
  };
  return { ...base, ...own, ...Object.fromEntries(Object.entries(amended).filter(([, value]) => value)) };
}

/**
 * The file's disks amend those of the base, by name or in order, so that `[{size: 40GiB}]` does not replace a
 * template's system by an empty disk. Further and existing disks follow, and a CD replaces the base's.
 */
function mergedDisks(base: readonly unknown[], own: readonly unknown[]): readonly unknown[] {
  const pathOf = (disk: unknown): unknown => isTable(disk) ? disk.path : disk;
  const isCd = (disk: unknown): boolean =>
    Object(disk).device === "cdrom" || /\.iso$/.test(String(pathOf(disk)));
  const isNew = (disk: unknown): disk is Tree =>
    isTable(disk) && !isCd(disk) && (!disk.path || Boolean(disk.size ?? disk.image));
  const kept = base.filter((disk) => !isCd(disk) || !own.some(isCd));
  const places = kept.flatMap((disk, at) => isNew(disk) && !disk.path ? at : []);
  const nameAt = (at: number): unknown => Object(kept[at]).name;
  const names = own.map((disk) => Object(disk).name).filter(Boolean);
  const open = places.filter((at) => !names.includes(nameAt(at)));
  /** A disk with another name is another disk. */
  const placeOf = ({ name }: Tree): number | undefined => {
    const named = name ? places.find((at) => nameAt(at) === name) : undefined;
    return named ?? (name && nameAt(open[0] ?? -1) ? undefined : open.shift());
  };
  for (const disk of own) {
    const at = isNew(disk) ? placeOf(disk) : undefined;
    if (at === undefined) kept.push(disk);
    else kept[at] = { ...Object(kept[at]), ...pathOf(disk) ? { pool: null } : {}, ...Object(disk) };
  }
  return kept;
}

function customTable(custom: unknown): Tree {
  if (!Array.isArray(custom)) return isTable(custom) ? custom : {};
  return Object.fromEntries(custom.map((field) => [field?.name ?? "", field?.value ?? ""]));
}

function isTable(value: unknown): value is Tree {
  return new Field(new Issues(), "", value).isTable;
}
