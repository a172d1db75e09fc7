// SPDX-License-Identifier: GPL-2.0-or-later
/** Chooses firmware as libvirt does, from QEMU's descriptors (its docs/interop/firmware.json). */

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

interface Descriptor {
  readonly "interface-types": readonly string[];
  readonly features: readonly string[];
  readonly targets: readonly { readonly architecture: string; readonly machines: readonly string[] }[];
  readonly mapping: Readonly<Record<"executable" | "nvram-template", { readonly filename: string }>>;
}

/** The file from which a VM gets its first variables. libvirt before 9.2 does not tell until the start. */
export async function findTemplate(
  wish: FirmwareWish,
  directories: readonly string[] = DIRECTORIES,
): Promise<string | undefined> {
  const paths = new Map<string, string>();
  for (const directory of directories) {
    const entries = await Array.fromAsync(Deno.readDir(directory)).catch(() => []);
    for (const { name } of entries) paths.set(name, `${directory}/${name}`);
  }
  for (const [, path] of [...paths].sort(([a], [b]) => a < b ? -1 : 1)) {
    try {
      const descriptor: Descriptor = JSON.parse(await Deno.readTextFile(path));
      if (fits(descriptor, wish)) return descriptor.mapping["nvram-template"].filename;
    } catch {
      // An empty file hides its namesake, and some firmware has no variables.
    }
  }
  return undefined;
}

function fits(descriptor: Descriptor, { arch, machine, isSecure, loader }: FirmwareWish): boolean {
  const { features, targets, mapping } = descriptor;
  const matches = (glob: string): boolean =>
    glob.endsWith("*") ? machine.startsWith(glob.slice(0, -1)) : machine === glob;
  return descriptor["interface-types"].includes("uefi") &&
    targets.some(({ architecture, machines }) => architecture === arch && machines.some(matches)) &&
    features.includes("enrolled-keys") === isSecure &&
    (loader ? mapping.executable.filename === loader : features.includes("secure-boot") === isSecure);
}
