// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";
import { VirtxError } from "../model/error.ts";
import { isUuid } from "../model/uuid.ts";
import { clusterOf } from "./host_certificate.ts";
import { isVersion3 } from "./peer_certificate.ts";
import { pemBlocks } from "./pem.ts";
import { TrustedAuthorities } from "./trusted_authorities.ts";

/** The certificate of a person or a program. */
export interface ClientCertificate {
  /** See {@link fingerprintOf}. */
  readonly fingerprint: string;
  /** UTC milliseconds. */
  readonly validUntil: number;
}

/** The SHA-256 of a certificate in hexadecimal digits. It is no secret, just as the certificate. */
export function fingerprintOf({ fingerprint256 }: X509Certificate): string {
  return fingerprint256.replaceAll(":", "").toLowerCase();
}

/** The certificates in a file of another program, as PEM. It may also have keys, remarks, or CR LF. */
export function certificatesIn(text: string): readonly string[] {
  return pemBlocks(`${text.replaceAll("\r", "")}\n`).filter((pem) =>
    pem.startsWith("-----BEGIN CERTIFICATE-")
  );
}

/**
 * Reads a certificate that is to be registered. Who has signed it is checked for each connection.
 * @param text PEM. The first certificate counts
 * @throws VirtxError invalid, with the rule: "must …"
 */
export function readClientCertificate(text: string): ClientCertificate {
  const [pem = ""] = certificatesIn(text);
  const x509 = parse(pem);
  // For earlier versions, the runtime does not check whether a client has the key.
  if (!isVersion3(x509)) throw invalid("must be an X.509 version 3 certificate");
  if (isOfCluster(pem)) throw invalid("must not be from the CA of a cluster's hosts");
  return { fingerprint: fingerprintOf(x509), validUntil: Date.parse(x509.validTo) };
}

/**
 * Reads the authorities of people and programs. None may be that of the hosts or of QEMU, which have the same
 * key: their certificates open libvirt, and the memory of guests that migrate.
 * @param ofHosts the certificates of the cluster's authorities, as PEM
 * @throws VirtxError invalid, with the rule: "must …"
 */
export function readClientAuthorities(text: string, ofHosts: string): TrustedAuthorities {
  const authorities = certificatesIn(text);
  if (authorities.length === 0) throw invalid("must have a certificate, as PEM");
  const hostKeys = pemBlocks(ofHosts).map((pem) => parse(pem).publicKey);
  for (const pem of authorities) {
    const { ca, publicKey } = parse(pem);
    if (isOfCluster(pem) || hostKeys.some((key) => key.equals(publicKey))) {
      throw invalid("must not have the CA of a cluster's hosts, whose certificates open libvirt");
    }
    if (!ca) throw invalid("must have only certificates of CAs (CA:TRUE)");
  }
  return new TrustedAuthorities(authorities.join(""));
}

function isOfCluster(pem: string): boolean {
  return isUuid(clusterOf(pem));
}

function parse(pem: string): X509Certificate {
  try {
    return new X509Certificate(pem);
  } catch (cause) {
    throw new VirtxError("invalid", "must be an X.509 certificate, as PEM", { cause });
  }
}

function invalid(rule: string): VirtxError {
  return new VirtxError("invalid", rule);
}
