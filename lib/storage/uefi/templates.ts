// SPDX-License-Identifier: GPL-2.0-or-later
/** Chooses firmware as libvirt does, from QEMU's descriptors (its docs/interop/firmware.json). */
import * as z from "zod";
import { parseIfJson } from "../../std/json.ts";

/** A file in a later one replaces its namesake. */
const DIRECTORIES = ["/usr/share/qemu/firmware", "/etc/qemu/firmware"];

export interface FirmwareWish {
  readonly arch: string;
  /** With a version: pc-q35-7.2. */
  readonly machine: string;
  readonly isSecure: boolean;
  /** The firmware's code, if that is chosen already. */
  readonly loader?: string | undefined;
}

const FileSchema = z.object({ filename: z.string() }).optional();
const DescriptorSchema = z.object({
  "interface-types": z.array(z.string()),
  features: z.array(z.string()),
  targets: z.array(z.object({ architecture: z.string(), machines: z.array(z.string()) })),
  mapping: z.object({ executable: FileSchema, "nvram-template": FileSchema }),
});
type Descriptor = z.infer<typeof DescriptorSchema>;

/** The file from which a VM gets its first variables. libvirt before 9.2 does not tell until the start. */
export async function findTemplate(
  wish: FirmwareWish,
  directories: readonly string[] = DIRECTORIES,
): Promise<string | undefined> {
  return (await readDescriptors(directories)).find((descriptor) =>
    descriptor.mapping["nvram-template"] && fits(descriptor, wish)
  )?.mapping["nvram-template"]?.filename;
}

/** Whether this host is known to lack firmware with the keys for Secure Boot. */
export async function lacksEnrolledKeys(
  arch: string,
  directories: readonly string[] = DIRECTORIES,
): Promise<boolean> {
  const own = (await readDescriptors(directories))
    .filter(({ targets }) => targets.some(({ architecture }) => architecture === arch));
  return own.length > 0 && !own.some(({ features }) => features.includes("enrolled-keys"));
}

/** In the order of their priority. */
async function readDescriptors(directories: readonly string[]): Promise<readonly Descriptor[]> {
  const paths = new Map<string, string>();
  for (const directory of directories) {
    const entries = await Array.fromAsync(Deno.readDir(directory)).catch(() => []);
    for (const { name } of entries) paths.set(name, `${directory}/${name}`);
  }
  const descriptors: Descriptor[] = [];
  for (const [, path] of [...paths].sort(([a], [b]) => a < b ? -1 : 1)) {
    // An empty file hides its namesake.
    const { data } = DescriptorSchema.safeParse(parseIfJson(await Deno.readTextFile(path).catch(() => "")));
    if (data) descriptors.push(data);
  }
  return descriptors;
}

function fits(descriptor: Descriptor, { arch, machine, isSecure, loader }: FirmwareWish): boolean {
  const { features, targets, mapping } = descriptor;
  const matches = (glob: string): boolean =>
    glob.endsWith("*") ? machine.startsWith(glob.slice(0, -1)) : machine === glob;
  return descriptor["interface-types"].includes("uefi") &&
    targets.some(({ architecture, machines }) => architecture === arch && machines.some(matches)) &&
    features.includes("enrolled-keys") === isSecure &&
    (loader ? mapping.executable?.filename === loader : features.includes("secure-boot") === isSecure);
}
