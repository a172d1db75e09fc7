// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";
import { httpsRequest, sendRequest } from "../http/node_messages.ts";
import { VirtxError } from "../model/error.ts";
import { pemBlocks } from "../pki/pem.ts";
import { callOutside } from "../posix/outside_call.ts";
import { NO_TLS, reasonOf } from "../posix/reason.ts";
import { formatAddress, type SocketAddress } from "../std/address.ts";
import { AUTHORITY_PATH } from "../wire/joining.ts";

/** Longer than a busy host takes. */
const SILENCE_MS = 90_000;
/** More than all certificates have. */
const MAX_BYTES = 256 * 1024;

/** What a host says of its cluster. Nothing proves it yet. */
export interface ClaimedAuthorities {
  /** The certificates of the cluster's authorities, as PEM. */
  readonly certificates: readonly string[];
  /** The clock of that host, UTC milliseconds, or undefined if it does not tell. */
  readonly now: number | undefined;
}

/**
 * Asks a host for the authorities of its cluster. Nothing is known of that host yet, so its certificate is
 * not checked, and nothing secret is sent.
 * @throws VirtxError unreachable
 */
export async function readAuthorities(at: SocketAddress, signal?: AbortSignal): Promise<ClaimedAuthorities> {
  const { text, date } = await readUnverified(at, signal);
  const now = Date.parse(date ?? "");
  return { certificates: pemBlocks(text).filter(isAuthority), now: Number.isNaN(now) ? undefined : now };
}

/** The SHA-256 of a certificate as openssl prints it: AB:CD:… */
export function fingerprintText(certificate: string): string {
  return new X509Certificate(certificate).fingerprint256;
}

/**
 * Returns the certificate with a fingerprint, or undefined if there is none.
 * @param fingerprint as {@link fingerprintText} returns it, in any spelling
 */
export function findByFingerprint(certificates: readonly string[], fingerprint: string): string | undefined {
  const bare = (text: string) => text.replaceAll(/[:\s]/g, "").toUpperCase();
  return certificates.find((certificate) => bare(fingerprintText(certificate)) === bare(fingerprint));
}

function isAuthority(pem: string): boolean {
  try {
    return new X509Certificate(pem).ca;
  } catch {
    return false;
  }
}

async function readUnverified(
  at: SocketAddress,
  signal: AbortSignal | undefined,
): Promise<{ readonly text: string; readonly date: string | null }> {
  const address = formatAddress(at);
  const failure = (reason: string): VirtxError =>
    new VirtxError("unreachable", `Cannot reach virtxd at ${address}: ${reason}`);
  const options = {
    agent: false,
    rejectUnauthorized: false,
    ca: [], // without it the runtime refuses every certificate if it has no authorities of its own
  };
  const { status, headers, bytes } = await callOutside({
    send: (signal) =>
      sendRequest(httpsRequest(`https://${address}${AUTHORITY_PATH}`, options), undefined, signal),
    isIdempotent: true,
    silenceMs: SILENCE_MS,
    maxBytes: MAX_BYTES,
    signal,
  }).catch((error) => {
    const reason = reasonOf(error);
    throw failure(reason === NO_TLS ? "it is not secured; run virtxd init there" : reason);
  });
  if (status !== 200 || bytes === undefined) throw failure("it has no certificate to show");
  return { text: new TextDecoder().decode(bytes), date: headers.get("date") };
}
