// SPDX-License-Identifier: GPL-2.0-or-later
import { isAbsolute } from "./local_path.ts";
import { invocationName } from "./platform.ts";

/**
 * The full path of this executable as the daemon. A link stays one, because an upgrade may change where it
 * leads.
 */
export async function programPath(): Promise<string> {
  return (await calledAs()).replace(/\/virtx$/, "/virtxd"); // by its other name it is the client alone
}

/** The full path of this executable, by the name that it was called by. */
export async function calledAs(): Promise<string> {
  const name = await invocationName();
  if (isAbsolute(name)) return name;
  if (name.includes("/")) return `${Deno.cwd()}/${name}`.replaceAll("/./", "/");
  for (const directory of (Deno.env.get("PATH") ?? "").split(":")) {
    const path = `${directory}/${name}`;
    if (await Deno.stat(path).then(() => true, () => false)) return path;
  }
  return name;
}
