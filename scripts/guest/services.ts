// SPDX-License-Identifier: GPL-2.0-or-later
/** What a second image of the lab's guest has in addition: qemu-guest-agent, and dropbear for SSH. */
import { fileURLToPath } from "node:url";
import { must } from "../command.ts";
import { packagesToAdd } from "../packages.ts";

const PACKAGES = ["qemu-guest-agent", "dropbear-bin"];
const PROGRAMS = ["/usr/sbin/qemu-ga", "/usr/sbin/dropbear"];

/** The drivers by which a guest gives memory up, takes more, and mounts directories of its host. */
export const SERVICE_FEATURES = ["virtio_balloon", "virtio_mem", "virtiofs"];

/** The packages of the programs, and of those of their libraries that this machine lacks. */
export async function servicePackages(): Promise<readonly string[]> {
  return [...new Set([...PACKAGES, ...await packagesToAdd(PACKAGES)])];
}

/**
 * Copies the guest's files, and adds the programs with their libraries.
 * @param packages where the packages are unpacked
 * @returns the directory with all of them
 */
export async function withServices(files: string, packages: string, work: string): Promise<string> {
  const tree = `${work}/services`;
  await must(["cp", "--recursive", "--preserve=mode", `${files}/.`, tree]);
  const copy = (from: string, to: string) => must(["install", "-D", from, tree + to]);
  await copy(fileURLToPath(new URL("services.sh", import.meta.url)), "/etc/services.sh");
  const env = {
    LD_LIBRARY_PATH: ["lib", "usr/lib"].map((at) => `${packages}/${at}/x86_64-linux-gnu`).join(":"),
  };
  for (const program of PROGRAMS) {
    await copy(packages + program, program);
    for (
      const [, library = ""] of (await must(["ldd", packages + program], { env })).matchAll(/\s(\/.*) \(0x/g)
    ) {
      await copy(library, library.replace(packages, ""));
    }
  }
  return tree;
}
