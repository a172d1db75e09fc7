// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * The form of TPM state in a backup. On /vms it is sealed like its mirror there. In other pools it is plain,
 * so that they restore without the cluster. Sealed state has a name of its own, which 0.7.0 does not know,
 * so that version never gives it to swtpm.
 */
import { SHARED_ROOT } from "../../model/paths.ts";
import { STATE_FILES, TPM_FILES } from "../../model/storage/backup.ts";
import type { Files } from "../../posix/files.ts";
import type { TpmStates } from "../tpm_states.ts";
import { PRIVATE_FILE } from "../work_directories.ts";
import { encodeManifest, type Manifest } from "./backup_manifest.ts";
import { SUMS, writeChecksums } from "./checksums.ts";
import { type BackupPlace, MANIFEST } from "./layout.ts";

export type TpmSealer = Pick<TpmStates, "seal" | "unseal" | "encrypts" | "mayEncryptBackups">;

/** The names that TPM state can have in a backup's directory. */
export const STORED_TPM_FILES: readonly string[] = [...TPM_FILES, ...TPM_FILES.map(sealedName)];
/** The same for all files beside the disks. */
export const STORED_STATE_FILES: readonly string[] = [...new Set([...STATE_FILES, ...STORED_TPM_FILES])];

function sealedName(name: string): string {
  return name.replace(/\.permall$/, ".sealed");
}

/** The name under which a backup has one of {@link STATE_FILES}. */
export function storedName({ checksums }: Manifest, name: string): string {
  return checksums?.[sealedName(name)] ? sealedName(name) : name;
}

/** One of {@link STATE_FILES}, as a backup in this place has to store it. */
export async function storedForm(
  tpm: TpmSealer,
  { pool, vm }: BackupPlace,
  name: string,
  content: Uint8Array<ArrayBuffer>,
): Promise<{ readonly name: string; readonly content: Uint8Array<ArrayBuffer> }> {
  const isSecret = STORED_TPM_FILES.includes(name) && content.length > 0;
  return isSecret && pool === SHARED_ROOT && tpm.encrypts && tpm.mayEncryptBackups()
    ? { name: sealedName(name), content: await tpm.seal(vm, content) }
    : { name, content };
}

/**
 * Brings the TPM state in an intact copy of a backup into the form for its new place.
 * @param directory the real path of the copy, which nobody else uses yet
 * @param opened the plain form of its state, if that is sealed. Without it, that stays as it is
 */
export async function refitTpmState(
  { files, tpm }: { readonly files: Files; readonly tpm: TpmSealer },
  { directory, manifest }: { readonly directory: string; readonly manifest: Manifest },
  place: BackupPlace,
  opened: Uint8Array<ArrayBuffer> | undefined,
): Promise<void> {
  const name = TPM_FILES.find((one) => manifest.checksums?.[storedName(manifest, one)]);
  if (name === undefined) return;
  const former = storedName(manifest, name);
  const { [former]: checksum, ...others } = manifest.checksums ?? {};
  const plain = former === name ? await files.read(`${directory}/${name}`, checksum?.length ?? 0) : opened;
  const stored = plain && await storedForm(tpm, place, name, plain);
  if (stored === undefined || stored.name === name && former === name) return;
  for (const old of [former, former + SUMS, MANIFEST]) await files.unlink(`${directory}/${old}`);
  const file = `${directory}/${stored.name}`;
  await files.write(file, stored.content, PRIVATE_FILE);
  const checksums = { ...others, [stored.name]: await writeChecksums(files, file, {}) };
  await files.write(`${directory}/${MANIFEST}`, encodeManifest({ ...manifest, checksums }), PRIVATE_FILE);
}
