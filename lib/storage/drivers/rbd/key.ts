// SPDX-License-Identifier: GPL-2.0-or-later
import { type Call, Errno, ignoring } from "./librbd.ts";

/** CEPH_CRYPTO_* of Ceph's ceph_fs.h. */
const AES = 1;
const AES256K = 2;
/** This option came with aes256k. Unlike the version, it also shows a distribution's backport. */
const AES256K_OPTION = "mon_auth_allow_insecure_key";

/** The type of a CephX key in base64. Undefined if it is malformed. */
export function keyType(key: string): number | undefined {
  // A type, a time, a length and the secret.
  const bytes = Uint8Array.fromBase64(key);
  return bytes[0] && bytes.length >= 28 && bytes[10] === bytes.length - 12 ? bytes[0] : undefined;
}

/** Explains a failed login if the library does not know the key's type, for which it only says EINVAL. */
export async function keyTypeProblem(
  { call, cluster }: { readonly call: Call; readonly cluster: Deno.PointerValue },
  user: string,
  key: string,
): Promise<string | undefined> {
  const type = keyType(key);
  if (type === undefined || type === AES) return undefined;
  if (type !== AES256K) {
    return `the key of client.${user} has the unknown type ${type}, and this host has ${call.library}; ` +
      "install the Ceph client packages of the cluster's release";
  }
  const value = new Uint8Array(16);
  const asked = call("rados_conf_get", cluster, AES256K_OPTION, value, value.length);
  if (await asked.catch(ignoring(Errno.noEntry)) !== undefined) return undefined;
  return `the key of client.${user} has the type aes256k, which this host's ${call.library} cannot read; ` +
    "install the client packages of Ceph 19.2.6, 20.2.4 or later and restart virtxd, or allow the weaker type " +
    "with ceph mon set auth_allowed_ciphers aes,aes256k and give the user a key of the type aes";
}
