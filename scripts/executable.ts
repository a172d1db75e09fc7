// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";

/** The executable that `deno task build` makes. */
export const BUILT_EXECUTABLE: string = fileURLToPath(new URL("../dist/virtxd", import.meta.url));

/** The executable that labs and tests run: the built one, unless VIRTX_TEST_EXECUTABLE names another. */
export const EXECUTABLE: string = Deno.env.get("VIRTX_TEST_EXECUTABLE") || BUILT_EXECUTABLE;

/** Whether {@link EXECUTABLE} is the self-extracting form, whose launcher acts before the runtime starts. */
export function hasLauncher(): boolean {
  using file = Deno.openSync(EXECUTABLE);
  const magic = new Uint8Array(2);
  file.readSync(magic);
  return new TextDecoder().decode(magic) === "#!";
}
