// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";
import { errorMessage, VirtxError } from "../model/error.ts";
import { pemBlocks } from "../pki/pem.ts";
import { NO_TLS, reasonOf } from "../posix/reason.ts";
import { formatAddress, type SocketAddress } from "../std/address.ts";
import { nodeHttps } from "../std/node_network.ts";
import { AUTHORITY_PATH } from "../wire/joining.ts";

/** Longer than a busy host takes. */
const TIMEOUT_MS = 90_000;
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

function readUnverified(
  { hostname, port }: SocketAddress,
  signal: AbortSignal | undefined,
): Promise<{ readonly text: string; readonly date: string | undefined }> {
  const { promise, resolve, reject } = Promise.withResolvers<{ text: string; date: string | undefined }>();
  const what = `Cannot reach virtxd at ${formatAddress({ hostname, port })}`;
  const fail = (reason: string) => reject(new VirtxError("unreachable", `${what}: ${reason}`));
  const options = {
    host: hostname,
    port,
    path: AUTHORITY_PATH,
    agent: false,
    rejectUnauthorized: false,
    ca: [], // without it the runtime refuses every certificate if it has no authorities of its own
    ...(signal && { signal }),
  };
  const request = nodeHttps().get(options, (response) => {
    let text = "";
    response.setEncoding("utf8");
    response.on("data", (part: string) => {
      text += part;
      if (text.length > MAX_BYTES) request.destroy();
    });
    response.on("end", () => {
      if (response.statusCode === 200) resolve({ text, date: response.headers.date });
      else fail("it has no certificate to show");
    });
    response.on("error", (error) => fail(errorMessage(error)));
  });
  request.on("error", (error) => {
    const reason = reasonOf(error);
    fail(reason === NO_TLS ? "it is not secured; run virtxd init there" : reason);
  });
  request.on("close", () => fail("the connection was closed")); // does nothing after an answer
  request.setTimeout(TIMEOUT_MS, () => {
    fail(`no answer within ${TIMEOUT_MS / 1_000} s`);
    request.destroy();
  });
  return promise;
}
