// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { TPM_SECRET } from "../model/access/secret.ts";
import { parseIfJson } from "../std/json.ts";
import type { TpmCipher } from "../storage/tpm_states.ts";
import type { ClusterSecrets } from "./cluster_secrets.ts";
import { decrypt, encrypt, type KeyPair } from "./encryption.ts";

const RETRY_MS = 10_000;

/**
 * Encrypts TPM state with a secret of the cluster. It names its VM, so no other VM can be given it.
 * @param create has a CA holder create the key
 */
export function tpmCipher(
  secrets: Pick<ClusterSecrets, "refresh" | "reveal">,
  create: () => Promise<void>,
): TpmCipher {
  let creating: Promise<void> | undefined, createdAt = -Infinity;
  const reveal = () => secrets.reveal((items) => items.find(({ name }) => name === TPM_SECRET));
  const key = async (): Promise<KeyPair | undefined> => {
    const secret = await reveal() ?? await secrets.refresh().then(reveal);
    return secret && JSON.parse(secret.value);
  };
  const newKey = async (): Promise<KeyPair | undefined> => {
    if (performance.now() - createdAt > RETRY_MS) [creating, createdAt] = [create(), performance.now()];
    await creating?.catch((error) => {
      throw VirtxError.wrap(error, msg`a CA holder must create its key`);
    });
    return await key();
  };
  return {
    async encrypt(vm, state) {
      const pair = await key() ?? await newKey();
      if (!pair) throw new VirtxError("unavailable", msg`the shared storage does not show its key yet`);
      const values = new Map([[vm, Buffer.from(state).toString("base64")]]);
      return new TextEncoder().encode(JSON.stringify(await encrypt(values, [pair.x])));
    },
    async decrypt(vm, stored) {
      const pair = await key(), text = pair && (await decrypt(parseIfJson(stored), pair))?.get(vm);
      return text ? new Uint8Array(Buffer.from(text, "base64")) : undefined;
    },
  };
}
