// SPDX-License-Identifier: GPL-2.0-or-later
import { TPM_SECRET } from "../../../../../lib/model/access/secret.ts";
import { newKeyPair } from "../../../../../lib/secrets/encryption.ts";
import { tpmCipher } from "../../../../../lib/secrets/tpm_cipher.ts";
import type { TpmStates } from "../../../../../lib/storage/tpm_states.ts";

/** Makes a host one of a new secured cluster, with a key for TPM state that no other has. */
export function giveNewTpmKey(tpm: TpmStates): void {
  const item = { name: TPM_SECRET, changed: 0, by: "", write: "" };
  const value = JSON.stringify(newKeyPair());
  tpm.cipher = tpmCipher(
    { refresh: () => Promise.resolve(), reveal: () => Promise.resolve({ item, value }) },
    () => Promise.resolve(),
  );
  tpm.mayEncryptBackups = () => true;
}
