// SPDX-License-Identifier: GPL-2.0-or-later
import {
  createPrivateKey,
  createPublicKey,
  type KeyObject,
  sign,
  verify,
  X509Certificate,
} from "node:crypto";
import { VirtxError } from "../model/error.ts";
import type { HostRequest } from "./authority.ts";
import type { Credentials, HostKeys } from "./credentials.ts";
import { type HostCertificate, readHostCertificate } from "./host_certificate.ts";
import { TrustedAuthorities } from "./trusted_authorities.ts";

/** Keeps these signatures apart from all others that a host makes. */
const CONTEXT = "virtx-certificate-1\0";

/** A request for the certificates of a host, whose sender has proved that it has the private keys. */
export interface ProvenRequest extends HostRequest {
  /** The public key of the host's QEMU processes for TLS: P-256, SPKI as PEM. */
  readonly qemuKey: string;
  /** The signatures of all keys, in base64. */
  readonly proofs: { readonly tls: string; readonly signing: string; readonly qemu: string };
}

/** The private keys of a host and its QEMU processes: PKCS #8 as PEM. */
export interface KeysToCertify extends HostKeys {
  readonly qemu: string;
}

/** The occasion of requests by which members renew their certificates. */
export const RENEWAL = "renewal";

/** What a certificate states beside the keys. */
export type HostNames = Pick<HostRequest, "host" | "names" | "addresses">;

/**
 * Requests certificates for these keys.
 * @param occasion the purpose of the request. It is signed as well, so that nobody can use the request for
 * another purpose.
 */
export function requestCertificates(
  { host, names, addresses }: HostNames,
  keys: KeysToCertify,
  occasion: string,
): ProvenRequest {
  const [tls, signing, qemu] = [keys.tls, keys.signing, keys.qemu].map((pem) => createPrivateKey(pem));
  if (!tls || !signing || !qemu) throw new TypeError("A key is missing");
  const request = {
    host,
    names,
    addresses,
    tlsKey: publicPem(tls),
    signingKey: publicPem(signing),
    qemuKey: publicPem(qemu),
  };
  const statement = statementOf(request, occasion);
  return {
    ...request,
    proofs: {
      tls: sign("sha256", statement, tls).toString("base64"),
      signing: sign(null, statement, signing).toString("base64"),
      qemu: sign("sha256", statement, qemu).toString("base64"),
    },
  };
}

/**
 * Checks that the sender of a request has the private keys.
 * @throws VirtxError invalid if it does not, or if the keys are not of the expected types
 */
export function requirePossession(request: ProvenRequest, occasion: string): void {
  const { tlsKey, signingKey, qemuKey, proofs } = request;
  const statement = statementOf(request, occasion);
  const isProven = verify("sha256", statement, readPublicKey(tlsKey, "ec"), bytesOf(proofs.tls)) &&
    verify(null, statement, readPublicKey(signingKey, "ed25519"), bytesOf(proofs.signing)) &&
    verify("sha256", statement, readPublicKey(qemuKey, "ec"), bytesOf(proofs.qemu));
  if (!isProven) throw new VirtxError("invalid", "The host has not proved that its keys are its own");
}

/** A renewal by a host whose certificate has expired, so that mutual TLS cannot identify it. */
export interface LateRenewal {
  readonly request: ProvenRequest;
  /** The expired certificate, as PEM. */
  readonly earlier: string;
  /** The signature of the request by that certificate's signing key, in base64. */
  readonly proof: string;
}

const LATE_RENEWAL = "late renewal";

export function lateRenewal(request: ProvenRequest, expired: Credentials): LateRenewal {
  const proof = sign(null, statementOf(request, LATE_RENEWAL), expired.privateSigningKey);
  return { request, earlier: expired.certificate, proof: proof.toString("base64") };
}

/**
 * The certificate that has signed a late renewal. Undefined unless one of the CAs has issued it.
 * @param trusted PEM, one after the other
 */
export function signerOf(
  { request, earlier, proof }: LateRenewal,
  trusted: string,
): HostCertificate | undefined {
  try {
    const told = readHostCertificate(earlier);
    const isProven = new TrustedAuthorities(trusted).vouchFor(new X509Certificate(earlier), told.issued) &&
      verify(null, statementOf(request, LATE_RENEWAL), told.signingKey, bytesOf(proof));
    return isProven ? told : undefined;
  } catch {
    return undefined; // it is no certificate of a host
  }
}

function bytesOf(base64: string): Uint8Array {
  return Buffer.from(base64, "base64");
}

function statementOf(request: Omit<ProvenRequest, "proofs">, occasion: string): Uint8Array {
  const { host, names, addresses, tlsKey, signingKey, qemuKey } = request;
  const fields = [occasion, host, names, addresses, tlsKey, signingKey, qemuKey];
  return new TextEncoder().encode(CONTEXT + JSON.stringify(fields));
}

function publicPem(key: KeyObject): string {
  return String(createPublicKey(key).export({ format: "pem", type: "spki" }));
}

/** @throws VirtxError invalid */
function readPublicKey(pem: string, type: "ec" | "ed25519"): KeyObject {
  let key;
  try {
    key = createPublicKey(pem);
  } catch (cause) {
    throw new VirtxError("invalid", "A public key of the host cannot be read", { cause });
  }
  if (key.asymmetricKeyType === type) return key;
  throw new VirtxError("invalid", `A public key of the host is not of type ${type}`);
}
