// SPDX-License-Identifier: GPL-2.0-or-later
import { createPublicKey, X509Certificate } from "node:crypto";
import { type Authority, certifyHost, certifyQemu, foundAuthority } from "../../../../lib/pki/authority.ts";
import {
  type Credentials,
  type HostKeys,
  newHostKeys,
  toCredentials,
} from "../../../../lib/pki/credentials.ts";

import type { QemuCredentials } from "../../../../lib/pki/qemu_credentials.ts";

export const CLUSTER = "7c3d1f5e-0000-4000-8000-00000000c1a5";
export const HOST = "0e7f0c2a-0000-4000-8000-000000000001";

/** The public key of a private one, both as PEM. */
export function publicPem(key: string): string {
  return String(createPublicKey(key).export({ format: "pem", type: "spki" }));
}

/** A host with credentials, by default the first one of a new cluster. */
export async function securedHost(
  o: {
    readonly authority?: Authority;
    readonly host?: string;
    readonly addresses?: readonly string[];
    /** UTC milliseconds at which it is certified. */
    readonly now?: number;
  } = {},
): Promise<{ authority: Authority; keys: HostKeys; credentials: Credentials }> {
  const { host = HOST, addresses = ["127.0.0.1"], now = Date.now() } = o;
  const authority = o.authority ?? await foundAuthority(CLUSTER, now);
  const keys = newHostKeys();
  const certificate = await certifyHost(authority, {
    host,
    names: ["localhost"],
    addresses,
    tlsKey: publicPem(keys.tls),
    signingKey: publicPem(keys.signing),
  }, now);
  return { authority, keys, credentials: toCredentials(authority.certificate, certificate, keys) };
}

/** The credentials of a host's QEMU processes. */
export async function certifiedQemu(
  authority: Authority,
  o: {
    readonly host?: string;
    readonly names?: readonly string[];
    readonly addresses?: readonly string[];
    readonly now?: number;
  } = {},
): Promise<QemuCredentials> {
  const { host = HOST, names = ["localhost"], addresses = ["127.0.0.1"], now = Date.now() } = o;
  const { tls: key } = newHostKeys();
  return { ...await certifyQemu(authority, { host, names, addresses, tlsKey: publicPem(key) }, now), key };
}

/** A certificate that claims to be of version 1 of X.509, and is the same otherwise. Both are PEM. */
export function asVersion1(certificate: string): string {
  const der = Buffer.from(new X509Certificate(certificate).raw);
  der.write("a003020100", der.indexOf("a003020102", 0, "hex"), "hex"); // RFC 5280 §4.1
  return toPem(der);
}

/** Bytes that are no certificate, as PEM. Anybody can send them behind their own certificate. */
export const NO_CERTIFICATE = toPem(Buffer.from([1, 2, 3]));

/** Other spellings of a certificate, as PEM. They are no DER, but the authority's signature still fits. */
export function respelled(certificate: string): Readonly<Record<string, string>> {
  const { raw } = new X509Certificate(certificate);
  const parts = raw.subarray(4);
  const algorithmAt = 4 + parts.readUInt16BE(2);
  const signatureAt = algorithmAt + 2 + parts.readUInt8(algorithmAt + 1);
  const inserted = (at: number, ...bytes: number[]) => {
    const length = parts.length + bytes.length;
    const head = Buffer.from([0x30, 0x82, length >> 8, length & 0xff]);
    return toPem(Buffer.concat([head, parts.subarray(0, at), Buffer.from(bytes), parts.subarray(at)]));
  };
  return {
    "a byte behind it": toPem(Buffer.concat([raw, Buffer.from([0])])),
    "a zero before its length": toPem(Buffer.concat([Buffer.from([0x30, 0x83, 0]), raw.subarray(2)])),
    "a fourth part": inserted(parts.length, 0x05, 0),
    "a long length of the algorithm": inserted(algorithmAt + 1, 0x81),
    "a long length of the signature": inserted(signatureAt + 1, 0x81),
  };
}

function toPem(der: Buffer): string {
  const lines = der.toString("base64").replace(/.{1,64}/g, "$&\n");
  return `-----BEGIN CERTIFICATE-----\n${lines}-----END CERTIFICATE-----\n`;
}
