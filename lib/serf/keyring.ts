// SPDX-License-Identifier: GPL-2.0-or-later
import * as z from "zod";
import { VirtxError } from "../model/error.ts";
import { readPrivateFile } from "../posix/private_file.ts";
import { parseIfJson } from "../std/json.ts";

/** The path of the agent's keyring_file below the directory of virtxd's lasting files. */
export const KEYRING_FILE = "serf/keyring.json";

/** Makes a key for gossip: 256 random bits in base64. */
export function newSerfKey(): string {
  return Buffer.from(crypto.getRandomValues(new Uint8Array(32))).toString("base64");
}

/**
 * Reads the agent's keys, the one in use first. The agent replaces the file when they change. Returns
 * undefined if there is none.
 * @throws VirtxError invalid if the file is damaged, or others may read it; unavailable
 */
export async function readKeyring(path: string): Promise<readonly string[] | undefined> {
  const text = await readPrivateFile(path);
  if (text === undefined) return undefined;
  const keys = z.array(z.string()).safeParse(parseIfJson(text)).data ?? [];
  if (keys.length > 0) return keys;
  throw new VirtxError("invalid", `${path} has no keys for Serf: restore it from another host`);
}
