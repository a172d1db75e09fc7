// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * An off-site copy must restore without its cluster, and restic encrypts it anyway. So a snapshot has one
 * more file, with a line for each backup whose TPM state is sealed: its name, and the plain state in base64.
 */
import { Buffer } from "node:buffer";
import { basename } from "node:path/posix";
import { ignoring } from "../../../../model/error.ts";
import { TPM_FILES } from "../../../../model/storage/backup.ts";
import type { BackupStore, StoredBackup } from "../../../../storage/backups/backup_store.ts";
import { storedName } from "../../../../storage/backups/tpm_files.ts";
import { PRIVATE_FILE } from "../../../../storage/work_directories.ts";
import type { Restic } from "./restic.ts";
import type { BackupSnapshot } from "./snapshots.ts";

const FILE = "tpm-states";
const LINE = /^(\S+) (\S+)$/;

/**
 * Writes that file, if it is needed, until `held` is disposed.
 * @param links a backup with its bases, itself last
 * @param scratch a private directory in memory
 * @returns the paths to add to the snapshot
 * @throws VirtxError conflict: this cluster lacks the key of the backup itself
 */
export async function writeOpenedStates(
  store: Pick<BackupStore, "readState">,
  links: readonly StoredBackup[],
  scratch: string,
  held: AsyncDisposableStack,
): Promise<readonly string[]> {
  const lines: string[] = [];
  for (const link of links) {
    const sealed = TPM_FILES.find((name) => storedName(link.manifest, name) !== name);
    if (sealed === undefined) continue;
    const reading = store.readState(link, sealed);
    // A base whose key is lost must not keep all later backups from leaving the site.
    const state = await (link === links.at(-1) ? reading : reading.catch(ignoring("conflict")));
    if (state) lines.push(`${link.name} ${state.toBase64()}\n`);
  }
  if (lines.length === 0) return [];
  const directory = `${scratch}/${crypto.randomUUID()}`;
  await Deno.mkdir(directory, { recursive: true, mode: 0o700 });
  held.defer(() => Deno.remove(directory, { recursive: true }));
  await Deno.writeTextFile(`${directory}/${FILE}`, lines.join(""), { mode: PRIVATE_FILE });
  return [`${directory}/${FILE}`];
}

/** The plain states in a snapshot, by the names of their backups. They reach no disk. */
export async function readOpenedStates(
  restic: Pick<Restic, "run">,
  { snapshot, paths }: BackupSnapshot,
): Promise<ReadonlyMap<string, Uint8Array<ArrayBuffer>>> {
  const states = new Map<string, Uint8Array<ArrayBuffer>>();
  const path = paths.find((one) => basename(one) === FILE);
  if (path === undefined) return states;
  await restic.run(["dump", "--no-lock", "--", snapshot, path], (line) => {
    const [, name, state] = LINE.exec(line) ?? [];
    if (name && state) states.set(name, new Uint8Array(Buffer.from(state, "base64")));
  });
  return states;
}
