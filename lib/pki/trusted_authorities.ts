// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";
import { pemBlocks } from "./pem.ts";

/** How many certificates are remembered, to save the check of their signatures: it takes a millisecond. */
const REMEMBERED_MAX = 1_000;

/**
 * Checks the certificate of the other end of a connection. The verdict of the runtime's node:tls is not
 * enough. As a client, before Deno 2.9.8, it checks no signature if a certificate claims to be of version 1
 * of X.509. As a server, it calls everybody `authorized` who resumes a session, also with a certificate that
 * was not.
 */
export class TrustedAuthorities {
  readonly #authorities: readonly X509Certificate[];
  /** The fingerprints of certificates whose signatures are good. */
  readonly #signed = new Set<string>();

  /** @param pem their certificates, one after the other */
  constructor(readonly pem: string) {
    this.#authorities = pemBlocks(pem).map((block) => new X509Certificate(block));
  }

  /**
   * Whether one of them has signed a certificate itself, and that is valid at this time.
   * @param now UTC milliseconds
   */
  vouchFor(certificate: X509Certificate, now: number): boolean {
    const { validFrom, validTo, fingerprint256 } = certificate;
    if (!(Date.parse(validFrom) <= now && now <= Date.parse(validTo))) return false;
    if (this.#signed.has(fingerprint256)) return true;
    if (!this.#authorities.some((authority) => hasSigned(authority, certificate))) return false;
    if (this.#signed.size >= REMEMBERED_MAX) this.#signed.clear();
    this.#signed.add(fingerprint256);
    return true;
  }
}

function hasSigned(authority: X509Certificate, certificate: X509Certificate): boolean {
  try {
    return certificate.checkIssued(authority) && certificate.verify(authority.publicKey);
  } catch {
    return false; // the signature is for another kind of key
  }
}
