// SPDX-License-Identifier: GPL-2.0-or-later
import { installCommand } from "../posix/distribution.ts";
import type { Problem } from "../setup/problems.ts";
import { DECOMPRESSORS } from "../storage/formats/compression.ts";

/** Names the decompressors that this host lacks. */
export async function importAdvice(): Promise<readonly Problem[]> {
  const missing: string[] = [];
  for (const tool of DECOMPRESSORS) await Deno.stat(tool.program).catch(() => missing.push(tool.package));
  const what = "Some compressed images and Proxmox backups cannot be imported on this host";
  return missing.length > 0 ? [{ what, todo: installCommand(missing) }] : [];
}
