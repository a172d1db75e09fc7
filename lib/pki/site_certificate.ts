// SPDX-License-Identifier: GPL-2.0-or-later
import { createPrivateKey, X509Certificate } from "node:crypto";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { reasonOf } from "../posix/reason.ts";
import { type Clock, dayOf } from "../std/clock.ts";
import type { CurrentCredentials } from "./current_credentials.ts";
import { pemBlocks } from "./pem.ts";

const CAUSE = "site certificate";
/** Short-lived certificates are reported later, when an ACME client should have renewed them. */
const WARN_MS = 14 * 86_400_000, WARN_SHARE = 1 / 4;
const CURVES = /^(prime256v1|secp(256|384)r1|p-?(256|384))$/i;

/** A certificate chain and its key, as PEM. */
export interface SitePair {
  readonly cert: string;
  readonly key: string;
  readonly names: readonly string[];
  /** UTC milliseconds. */
  readonly validFrom: number;
  readonly validUntil: number;
}

interface SiteCertificateOptions {
  readonly certificateFile: string;
  readonly keyFile: string;
  readonly credentials: CurrentCredentials;
  readonly clock: Clock;
  readonly health: Health;
  readonly log: Logger;
}

/** The site's own certificate for the API. Bad files are reported, and the last good ones stay in use. */
export class SiteCertificate {
  readonly #o: SiteCertificateOptions;
  #pair: SitePair | undefined;
  /** Clients that pin the cluster CA use these names, so they keep the cluster's certificate. */
  #clusterNames: readonly string[] = [];

  constructor(options: SiteCertificateOptions) {
    this.#o = options;
  }

  /** The certificate for a server name, or undefined if it gets the cluster's. */
  pairFor(serverName: string): SitePair | undefined {
    const name = serverName.toLowerCase(), wildcard = name.replace(/^[^.]+/, "*");
    const isCovered = this.#pair?.names.some((own) => own === name || own === wildcard);
    return isCovered && !this.#clusterNames.includes(name) ? this.#pair : undefined;
  }

  /** Reads the files again. Never fails. */
  async refresh(): Promise<void> {
    const { certificateFile, clock, health, log } = this.#o;
    const flaw = await this.#load().catch(errorMessage);
    const { validFrom = 0, validUntil = 0 } = this.#pair ?? {}, leftMs = validUntil - clock();
    if (!flaw && leftMs > Math.min(WARN_MS, WARN_SHARE * (validUntil - validFrom))) {
      return void health.clear(CAUSE);
    }
    const expiry = this.#pair &&
      `the certificate in use ${leftMs > 0 ? "expires" : "expired"} on ${dayOf(validUntil)}`;
    const reason = `${certificateFile}: ${[flaw, expiry].filter(Boolean).join("; ")}`;
    const severity = leftMs > 0 ? "warning" : "critical";
    const isExpiring = expiry && leftMs <= Math.min(WARN_MS, WARN_SHARE * (validUntil - validFrom));
    const causes = [
      ...flaw ? [{ key: "files", reason: `${certificateFile}: ${flaw}` }] : [],
      ...isExpiring ? [{ key: "expiry", reason: `${certificateFile}: ${expiry}` }] : [],
    ];
    if (health.report(CAUSE, { code: "site_certificate", severity, reason, causes })) {
      log.warn("the site certificate needs attention", { reason });
    }
  }

  async #load(): Promise<undefined> {
    const { certificateFile, keyFile, credentials, clock, log } = this.#o;
    const cert = pemBlocks(await read(certificateFile)).filter((pem) => pem.includes("BEGIN CERTIFICATE"))
      .join("");
    const [key = ""] = /-----BEGIN (\w+ )?PRIVATE KEY-----[^]+?PRIVATE KEY-----/.exec(await read(keyFile)) ??
      [];
    if (cert === this.#pair?.cert && key === this.#pair.key) return;
    const pair = checkedPair(cert, key);
    this.#clusterNames = dnsNames(new X509Certificate(credentials.current.certificate));
    if (pair.names.every((name) => this.#clusterNames.includes(name))) {
      throw invalid(
        `it needs a DNS name other than ${this.#clusterNames.join(" and ")}, which the cluster CA certifies`,
      );
    }
    if (clock() < pair.validFrom || clock() >= pair.validUntil) {
      throw invalid(`it is only valid from ${dayOf(pair.validFrom)} to ${dayOf(pair.validUntil)}`);
    }
    this.#pair = pair;
    log.info("site certificate loaded", { names: pair.names.join(" "), expires: dayOf(pair.validUntil) });
  }
}

function checkedPair(cert: string, key: string): SitePair {
  const [leaf] = parsed(() => pemBlocks(cert).map((pem) => new X509Certificate(pem))) ?? [];
  if (!leaf) throw invalid("it is not a certificate chain in PEM format");
  const secret = parsed(() => createPrivateKey(key));
  if (!secret) throw invalid("tls-key has no unencrypted private key in PEM format");
  const { modulusLength = 0, namedCurve = "" } = secret.asymmetricKeyDetails ?? {};
  if (secret.asymmetricKeyType === "rsa" ? modulusLength < 2_048 : !CURVES.test(namedCurve)) {
    throw invalid("its key must be RSA with at least 2048 bits, or ECDSA on P-256 or P-384");
  }
  if (!leaf.checkPrivateKey(secret)) throw invalid("tls-key does not match its first certificate");
  return {
    cert,
    key,
    names: dnsNames(leaf),
    validFrom: Date.parse(leaf.validFrom),
    validUntil: Date.parse(leaf.validTo),
  };
}

function dnsNames({ subjectAltName }: X509Certificate): readonly string[] {
  return subjectAltName?.toLowerCase().match(/(?<=(^|, )dns:)[^,]+/g) ?? [];
}

async function read(file: string): Promise<string> {
  try {
    return (await Deno.readTextFile(file)).replaceAll("\r", "") + "\n";
  } catch (error) {
    throw invalid(`cannot read ${file}: ${reasonOf(error)}`);
  }
}

function parsed<T>(parse: () => T): T | undefined {
  try {
    return parse();
  } catch {
    return undefined;
  }
}

function invalid(reason: string): VirtxError {
  return new VirtxError("invalid", reason);
}
