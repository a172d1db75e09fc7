// SPDX-License-Identifier: GPL-2.0-or-later
import { dirname, join } from "node:path/posix";
import { msg, safe } from "../../model/message.ts";
import { PARTIAL, UPLOADS_ROOT } from "../../model/storage/ova.ts";
import { IMAGES_ROOT } from "../../model/paths.ts";
import { decodeDescriptor } from "./encoding.ts";
import { isTar, TAR_BLOCK, tarEntries } from "./tar.ts";
import { refuse, type Slice } from "./slice.ts";
import type { Staging } from "./staging.ts";

const TEXT_MAX_BYTES = 4 << 20;
/** A folder may also hold the disks and snapshots of our own VMs. None of them has such a name. */
const FOREIGN = /\.(ovf|mf|cert|vmdk|vdi|vhdx?|img|iso|flp|nvram|msg|json|txt|png)(\.gz)?(\.\d{9})?$/i;

/** The files that a descriptor may refer to: those in its archive, or beside it in its folder. */
export class Bundle {
  private constructor(
    private readonly kind: "archive" | "folder",
    readonly names: readonly string[],
    private readonly open: (name: string) => Slice | Promise<Slice> | undefined,
  ) {}

  /** Undefined if the file is no tar archive. */
  static async ofArchive(archive: Slice): Promise<Bundle | undefined> {
    if (!isTar(await archive.read(0, TAR_BLOCK))) return undefined;
    const entries = await tarEntries(archive.read, archive.size);
    const members = new Map(entries.map((entry) => [entry.name, archive.part(entry)]));
    return new Bundle("archive", [...members.keys()], (name) => members.get(name));
  }

  static async beside(staging: Staging, { file }: Slice): Promise<Bundle> {
    const isUpload = file.includes(`${UPLOADS_ROOT.slice(IMAGES_ROOT.length)}/`);
    return new Bundle(
      "folder",
      (await staging.files.names(dirname(file))).filter((name) => !name.endsWith(PARTIAL)),
      (name) =>
        isUpload || FOREIGN.test(name) ? staging.open(`${dirname(file)}/${name}`) : refuse(
          msg`"${name}" could belong to another VM, so it is only read from an OVA; pack the folder with tar`,
        ),
    );
  }

  /** A file, or its chunks (DSP0243 §7.1). @param from the file that refers to it */
  async file(reference: string, from: string = ""): Promise<readonly [Slice, ...Slice[]]> {
    if (/^\/|^\w+:|(^|\/)\.\.\//.test(reference)) {
      refuse(msg`"${reference}" is outside its archive or folder`);
    }
    const name = join(dirname(from), reference), chunks: Slice[] = [];
    const find = async (name: string) => this.names.includes(name) ? await this.open(name) : undefined;
    const whole = await find(name);
    if (whole) return [whole];
    for (let next; (next = await find(`${name}.${String(chunks.length).padStart(9, "0")}`));) {
      chunks.push(next);
    }
    return [
      chunks[0] ?? refuse(msg`it names "${reference}", which the ${safe(this.kind)} lacks`),
      ...chunks.slice(1),
    ];
  }
}

/** Reads a descriptor or manifest. */
export async function readText({ name, size, read }: Pick<Slice, "name" | "size" | "read">): Promise<string> {
  if (size > TEXT_MAX_BYTES) refuse(`"${name}" is larger than ${TEXT_MAX_BYTES >> 20} MiB`);
  return decodeDescriptor(await read(0, size), name);
}
