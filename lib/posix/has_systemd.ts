// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessMissing } from "./unless_missing.ts";

/** Whether this host was booted by systemd (sd_booted(3)). A container often was not. */
export async function hasSystemd(): Promise<boolean> {
  return (await unlessMissing(Deno.stat("/run/systemd/system")))?.isDirectory ?? false;
}
