// SPDX-License-Identifier: GPL-2.0-or-later
import { must } from "../command.ts";
import { cached, hashOf } from "../guest/image_cache.ts";
import { kernelTree } from "../kernel_guest/image.ts";
import { ensureOnly } from "../packages.ts";
import { ROOT } from "../paths.ts";
import { silentProgress } from "../progress.ts";

const LIBRARIES = `/usr/lib/${Deno.build.arch}-linux-gnu`;

/** Installs libguestfs. Returns the command prefix under which a daemon can build its appliance. */
export async function guestfsEnvironment(): Promise<string[]> {
  await ensureOnly(silentProgress, ["guestfish", "e2fsprogs"]);
  // This machine may have no kernel of its own.
  const tree = await kernelTree("linux-image-cloud-amd64");
  const [modules] = Deno.readDirSync(`${tree}/usr/lib/modules`);
  await Deno.mkdir("/lib/modules", { recursive: true });
  return [
    "env",
    "LIBGUESTFS_BACKEND_SETTINGS=force_tcg", // nested KVM may not run Linux
    `SUPERMIN_KERNEL=${tree}/boot/vmlinuz-${modules?.name}`,
    `SUPERMIN_MODULES=${tree}/usr/lib/modules/${modules?.name}`,
    `LIBGUESTFS_PATH=${await applianceInputs()}`,
  ];
}

/**
 * Debian's description of the appliance, with one more file. supermin copies only the files of packages, but
 * on a machine with a newer GCC, the link to libstdc++ leads to that compiler's.
 */
async function applianceInputs(): Promise<string> {
  const library = await Deno.realPath(`${LIBRARIES}/libstdc++.so.6`);
  return await cached(`${ROOT}/.lab/cache`, `guestfs-${await hashOf([library])}`, async (work) => {
    const inputs = `${work}/guestfs/supermin.d`;
    await Deno.mkdir(`${work}/guestfs`);
    await must(["cp", "--recursive", "--symbolic-link", `${LIBRARIES}/guestfs/supermin.d`, inputs]);
    await Deno.writeTextFile(`${inputs}/hostfiles-libstdc++`, `${library}\n`);
    return `${work}/guestfs`;
  });
}
