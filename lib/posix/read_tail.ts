// SPDX-License-Identifier: GPL-2.0-or-later
import { unlessMissing } from "./unless_missing.ts";

/** The last bytes of a local file. Empty if there is none. */
export async function readTail(path: string, most: number): Promise<Uint8Array> {
  using file = await unlessMissing(Deno.open(path));
  if (file === undefined) return new Uint8Array();
  const { size } = await file.stat();
  const bytes = new Uint8Array(Math.min(size, most));
  await file.seek(size - bytes.length, Deno.SeekMode.Start);
  return bytes.subarray(0, await file.read(bytes) ?? 0);
}
