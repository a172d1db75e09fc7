// SPDX-License-Identifier: GPL-2.0-or-later
import { fileURLToPath } from "node:url";

/** The executable that `deno task build` makes. */
export const EXECUTABLE = fileURLToPath(new URL("../dist/virtxd", import.meta.url));

/** Whether {@link EXECUTABLE} is the self-extracting form, whose launcher acts before the runtime starts. */
export function hasLauncher(): boolean {
  using file = Deno.openSync(EXECUTABLE);
  const magic = new Uint8Array(2);
  file.readSync(magic);
  return new TextDecoder().decode(magic) === "#!";
}
