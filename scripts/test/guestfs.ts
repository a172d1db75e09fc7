// SPDX-License-Identifier: GPL-2.0-or-later
import { kernelTree } from "../kernel_guest/image.ts";
import { ensureOnly } from "../packages.ts";
import { silentProgress } from "../progress.ts";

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
  ];
}
