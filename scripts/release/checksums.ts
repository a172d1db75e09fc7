// SPDX-License-Identifier: GPL-2.0-or-later
/** The signed list of a version's files. */
import { must } from "../command.ts";
import type { SigningKey } from "./signing_key.ts";

const SUMS = "SHA256SUMS";
const TIMEOUT_MS = 600_000;

/** Writes SHA256SUMS for all files of a directory, and its signature. */
export async function signChecksums(directory: string, key: SigningKey): Promise<void> {
  await Deno.writeTextFile(`${directory}/${SUMS}`, await checksumsOf(directory));
  await key.signDetached(`${directory}/${SUMS}`);
}

/**
 * Makes sure that a directory is as {@link signChecksums} left it. A new index would otherwise sign whatever
 * somebody has put there since.
 * @throws Error if it is not
 */
export async function verifyChecksums(directory: string, key: SigningKey): Promise<void> {
  if (!await key.hasSigned(`${directory}/${SUMS}`)) {
    throw new Error(`Cannot keep the release in ${directory}: this key has not signed its ${SUMS}`);
  }
  const signed = new Set((await Deno.readTextFile(`${directory}/${SUMS}`)).split("\n"));
  const found = new Set((await checksumsOf(directory)).split("\n"));
  const names = new Set([...signed.symmetricDifference(found)].map((line) => line.replace(/^\S+ +/, "")));
  if (names.size === 0) return;
  throw new Error(
    `Cannot keep the release in ${directory}: it differs from its ${SUMS} in ${[...names].join(", ")}`,
  );
}

async function checksumsOf(directory: string): Promise<string> {
  const all = await Array.fromAsync(Deno.readDir(directory), ({ name }) => name);
  const names = all.filter((name) => name !== SUMS && name !== `${SUMS}.asc`).sort();
  return await must(["sha256sum", "--", ...names], { cwd: directory, timeoutMs: TIMEOUT_MS });
}
