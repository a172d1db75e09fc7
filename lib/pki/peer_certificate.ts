// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";
import type { ConnectionOptions, TLSSocket } from "node:tls";
import { nodeTls } from "../std/node_network.ts";

/** Tags of DER (X.690). */
const SEQUENCE = 0x30, BIT_STRING = 0x03;
/** The first field of what is signed in a certificate of version 3, in DER (RFC 5280 §4.1). */
const VERSION_3 = "a003020102";

/**
 * The certificate of the other end. Undefined if it has sent none, or none that is proper DER. Who has signed
 * it is the caller's question.
 *
 * The runtime's getPeerX509Certificate is of no use. It throws if nonsense follows the certificate, and it
 * may return one that it has found within the bytes that were sent.
 */
export function peerCertificate(socket: TLSSocket): X509Certificate | undefined {
  try {
    const { raw } = nodeTls().TLSSocket.prototype.getPeerCertificate.call(socket, false);
    return hasProperEnvelope(raw) ? new X509Certificate(raw) : undefined;
  } catch {
    return undefined;
  }
}

/**
 * As connect of node:tls, but nobody reads the certificates that follow the server's own. The runtime does,
 * just before checkServerIdentity. If one is nonsense, it throws where nothing can catch it, checks nothing,
 * and passes on what the server sends.
 */
export function connectTls(options: ConnectionOptions): TLSSocket {
  const socket = nodeTls().connect({ rejectUnauthorized: true, ...options }); // whatever the environment says
  return Object.assign(socket, { getPeerCertificate: () => peerCertificate(socket)?.toLegacyObject() ?? {} });
}

/**
 * Whether the bytes around the signed part of a certificate are DER (RFC 5280 §4.1). Anybody can spell them
 * otherwise, and the authority's signature still fits. But as a client, the runtime then does not check
 * whether the server has the key.
 */
function hasProperEnvelope(certificate: Buffer): boolean {
  const whole = element(certificate, SEQUENCE);
  const signed = whole && element(whole.content, SEQUENCE);
  const algorithm = signed && element(signed.rest, SEQUENCE);
  const signature = algorithm && element(algorithm.rest, BIT_STRING);
  return whole?.rest.length === 0 && signature?.rest.length === 0 && signature.content[0] === 0;
}

/** Whether a certificate is of X.509 version 3. */
export function isVersion3({ raw }: X509Certificate): boolean {
  const whole = element(raw, SEQUENCE);
  const signed = whole && element(whole.content, SEQUENCE);
  return signed?.content.toString("hex", 0, VERSION_3.length / 2) === VERSION_3;
}

/** Splits off the first element. Undefined unless it has this tag, and its length in the shortest form. */
function element(bytes: Buffer, tag: number): { content: Buffer; rest: Buffer } | undefined {
  const [found, first = 0, second = 0, third = 0] = bytes;
  const length = first === 0x82 ? second << 8 | third : first === 0x81 ? second : first;
  const shortest = length > 0xff ? 0x82 : length > 0x7f ? 0x81 : length;
  const start = first > 0x80 ? 2 + first - 0x80 : 2;
  if (found !== tag || first !== shortest || start + length > bytes.length) return undefined;
  return { content: bytes.subarray(start, start + length), rest: bytes.subarray(start + length) };
}
