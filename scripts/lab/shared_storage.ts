// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";
import { must } from "../command.ts";

const SOURCE = fileURLToPath(new URL("shared_storage.c", import.meta.url));

/** The file, in a host's /usr/local/lib, that {@link compileSharedStorage} makes. */
export const SHARED_STORAGE = "shared_storage.so";

/** The file there that {@link compileSanlockStubs} makes. */
export const SANLOCK_STUBS = "sanlock_stubs.so";

/** Compiles the library that is preloaded into sanlock and wdmd, see shared_storage.c. */
export async function compileSanlockStubs(library: string): Promise<void> {
  await must(["tcc", "-shared", "-nostdlib", "-DSANLOCK", "-o", library, SOURCE]);
}

/**
 * Compiles the library that is preloaded into libvirtd, see shared_storage.c. It takes a few milliseconds.
 */
export async function compileSharedStorage(library: string): Promise<void> {
  await must(["tcc", "-shared", "-nostdlib", "-o", library, SOURCE]);
}
