// SPDX-License-Identifier: GPL-2.0-or-later
import { createPrivateKey, X509Certificate } from "node:crypto";
import { VirtxError } from "../model/error.ts";
import { clusterOf } from "./host_certificate.ts";

/**
 * What the QEMU processes of a host need to prove to those of other hosts that they belong to the same
 * cluster. They have an authority of their own; see certifyQemu in authority.ts.
 */
export interface QemuCredentials {
  /** The certificate of that authority as PEM, and behind it others that are trusted as well. */
  readonly trusted: string;
  /** PEM. */
  readonly certificate: string;
  /** PKCS #8 as PEM. */
  readonly key: string;
}

/**
 * Puts certificates and key together.
 * @param cluster its UUID
 * @throws VirtxError invalid if they do not belong together, or are not of that cluster
 */
export function toQemuCredentials(
  cluster: string,
  { trusted, certificate, key }: QemuCredentials,
): QemuCredentials {
  try {
    const x509 = new X509Certificate(certificate);
    const authority = new X509Certificate(trusted);
    const isWhole = x509.checkPrivateKey(createPrivateKey(key)) && x509.verify(authority.publicKey) &&
      clusterOf(certificate) === cluster;
    if (isWhole) return { trusted, certificate, key };
  } catch (cause) {
    throw new VirtxError("invalid", "QEMU's certificate is damaged", { cause });
  }
  throw new VirtxError("invalid", "QEMU's certificate, its key, its CA and the cluster do not match");
}
