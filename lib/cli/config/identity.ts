// SPDX-License-Identifier: GPL-2.0-or-later
import { createPrivateKey, type KeyObject, X509Certificate } from "node:crypto";
import type { ClientIdentity } from "../../http/transport.ts";
import { VirtxError } from "../../model/error.ts";
import { certificatesIn } from "../../pki/client_certificate.ts";
import { reasonOf } from "../../posix/reason.ts";

/**
 * Reads the first certificate of a file, as PEM. A key that is in the same file is left out.
 * @throws VirtxError invalid
 */
export async function readCertificate(path: string): Promise<string> {
  const [pem = ""] = certificatesIn(await read(path));
  try {
    new X509Certificate(pem);
    return pem;
  } catch (cause) {
    throw new VirtxError("invalid", `"${path}" must have a certificate, as PEM`, { cause });
  }
}

/**
 * Reads a client certificate and its key, which may be in the same file.
 * @throws VirtxError invalid
 */
export async function readIdentity(certificatePath: string, keyPath: string): Promise<ClientIdentity> {
  const cert = await readCertificate(certificatePath);
  const key = await readKey(keyPath);
  if (new X509Certificate(cert).checkPrivateKey(key)) {
    return { cert, key: String(key.export({ format: "pem", type: "pkcs8" })) };
  }
  throw new VirtxError("invalid", `The key in "${keyPath}" does not belong to the certificate`);
}

async function readKey(path: string): Promise<KeyObject> {
  const text = (await read(path)).replaceAll("\r", "");
  const [pem = ""] = /-----BEGIN ([A-Z ]*PRIVATE KEY)-----[^]*?-----END \1-----/.exec(text) ?? [];
  try {
    return createPrivateKey(pem);
  } catch (cause) {
    throw new VirtxError("invalid", `"${path}" must have a private key, as PEM without a password`, {
      cause,
    });
  }
}

async function read(path: string): Promise<string> {
  try {
    return await Deno.readTextFile(path);
  } catch (cause) {
    throw new VirtxError("invalid", `Cannot read "${path}": ${reasonOf(cause)}`, { cause });
  }
}
