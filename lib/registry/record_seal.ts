// SPDX-License-Identifier: GPL-2.0-or-later
import { sign, verify, X509Certificate } from "node:crypto";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { type HostCertificate, readHostCertificate } from "../pki/host_certificate.ts";
import { pemBlocks } from "../pki/pem.ts";
import type { Clock } from "../std/clock.ts";
import type { SeenNumbers } from "./seen_numbers.ts";

/** The prefix of each signed text, so that a signature cannot be used for anything else. */
const PURPOSE = "virtx-record-1";
/** The number, the certificate of the host (DER) and the Ed25519 signature, both in base64. */
const SIGNATURE = /^([1-9]\d{0,14}) ([A-Za-z0-9+/]{1,8000}={0,2}) ([A-Za-z0-9+/]{86}==)$/;
/** The highest number. A host that has reached it, by a wrong clock, can still write: equal numbers count. */
const NUMBER_MAX = 999_999_999_999_999;
/** How many certificates are remembered after they were checked. */
const SIGNERS_MAX = 1_000;

/** Whether a record on the shared storage can be trusted. */
export interface Verdict {
  /** Why it cannot be trusted, as the end of the sentence "its file …". Undefined if it can. */
  readonly flaw?: string | undefined;
  /** The host that signed it, if it is to be trusted. */
  readonly signer?: string | undefined;
}

export interface RecordSealOptions {
  /** A signature counts for records of one kind only, and in a journal only if it is this host's. */
  readonly kind: "definition" | "journal" | "ha" | "object";
  readonly credentials: CurrentCredentials;
  readonly seen: SeenNumbers;
  readonly clock: Clock;
  /** Whether all hosts sign such records by now. Until then, a missing signature is not reported. */
  readonly isRequired: () => boolean;
}

/**
 * Signs the records of this host on the shared storage, and checks those of all hosts, since others can write
 * there. Each signature has the certificate of its host, which may be gone when the record is needed.
 *
 * It has a number as well, so that an older record that somebody puts back is noticed by hosts that have seen
 * a later one. The number is the time, or one more than the last one seen if that is higher. So it also grows
 * if the record was removed, or was written by another host before.
 */
export class RecordSeal {
  readonly #o: RecordSealOptions;
  /** The hosts of certificates that were checked. Undefined for those that are not valid. */
  readonly #signers = new Map<string, HostCertificate | undefined>();
  /** The authorities with which they were checked. */
  #trusted = "";

  constructor(options: RecordSealOptions) {
    this.#o = options;
  }

  /**
   * Returns this host's signature for a record. Call {@link written} when the record is stored.
   * @param renewed an earlier signature of this content. Its number is kept, so that an old record stays old
   */
  sign(name: string, content: string, renewed?: string): string {
    const { privateSigningKey } = this.#o.credentials.current;
    const number = numberOf(renewed ?? "") || this.#next(name);
    const signature = sign(null, this.#signed(name, number, content), privateSigningKey);
    return `${number} ${this.#certificate} ${signature.toString("base64")}`;
  }

  /** Remembers that a record with this signature of {@link sign} is stored: earlier ones are old now. */
  written(name: string, signature: string): void {
    this.#o.seen.note(name, numberOf(signature));
  }

  /** Remembers that a record is removed. All versions of it that were written so far are outdated. */
  removed(name: string): void {
    this.#o.seen.note(name, this.#next(name));
  }

  /** The highest number of a record that this host has seen. */
  latest(name: string): number {
    return this.#o.seen.of(name);
  }

  /** Whether a signature has the certificate that this host has now. That is not checked any further. */
  isOwn(signature: string | undefined): boolean {
    return SIGNATURE.exec(signature ?? "")?.[2] === this.#certificate;
  }

  /** Whether a signature depends on a CA that a rotation is about to drop. */
  isRetiring(signature = ""): boolean {
    const [, ...others] = pemBlocks(this.#o.credentials.current.trusted);
    return others.length > 0 &&
      certifiedHost(SIGNATURE.exec(signature)?.[2] ?? "", others.join("")) !== undefined;
  }

  /** False once this host was removed from the cluster. */
  get isMember(): boolean {
    return !this.#o.credentials.isRevoked(this.#o.credentials.current);
  }

  /** Whether records without a signature are refused. */
  get isRequired(): boolean {
    return this.#o.isRequired();
  }

  /** Remembers the number of a record that somebody reads, if it is higher than the last one. */
  meet(name: string, content: string, signature: string | undefined): void {
    if (signature !== undefined && numberOf(signature) > this.#o.seen.of(name)) {
      this.judge(name, content, signature);
    }
  }

  /**
   * Returns undefined for a record that is neither trusted nor refused: what a removed host has signed, and
   * any record without a valid signature as long as these are not required.
   * @param latest a record with a lower number is old. If records are written while others are read, this is
   * what {@link latest} returned before the record was read.
   */
  judge(
    name: string,
    content: string,
    signature: string | undefined,
    latest = this.latest(name),
  ): Verdict | undefined {
    const { kind, credentials, seen } = this.#o;
    const refuse = (flaw: string) => this.isRequired ? { flaw } : undefined;
    if (signature === undefined) return refuse("is not signed by a host of this cluster");
    const [, , certificate = "", mark = ""] = SIGNATURE.exec(signature) ?? [];
    const number = numberOf(signature);
    const signer = this.#signerOf(certificate);
    const signed = this.#signed(name, number, content);
    if (!signer || !verify(null, signed, signer.signingKey, Buffer.from(mark, "base64"))) {
      return refuse("is not what a host of this cluster has signed");
    }
    if (kind === "journal" && signer.host !== credentials.current.host) {
      return refuse(`was signed by host ${signer.host}`);
    }
    if (number < latest) return refuse("is older than what this host has seen of it");
    // A host that was removed while it was off still has to settle what it left half done.
    if ((kind === "definition" || kind === "object") && credentials.isRevoked(signer)) return undefined;
    seen.note(name, number);
    return { signer: signer.host };
  }

  /** That of this host: DER in base64. */
  get #certificate(): string {
    return this.#o.credentials.current.certificate.replace(/-----[A-Z ]+-----|\s/g, "");
  }

  #next(name: string): number {
    return Math.min(Math.max(this.#o.clock(), this.latest(name) + 1), NUMBER_MAX);
  }

  #signed(name: string, number: number, content: string): Uint8Array {
    const { kind, credentials } = this.#o;
    const { cluster } = credentials.current;
    return new TextEncoder().encode([PURPOSE, cluster, kind, name, number, content].join("\0"));
  }

  #signerOf(certificate: string): HostCertificate | undefined {
    const { trusted } = this.#o.credentials.current;
    if (trusted !== this.#trusted || this.#signers.size >= SIGNERS_MAX) {
      this.#signers.clear();
      this.#trusted = trusted;
    }
    if (!this.#signers.has(certificate)) this.#signers.set(certificate, certifiedHost(certificate, trusted));
    return this.#signers.get(certificate);
  }
}

/** The number in a signature, or 0 if the signature is malformed. */
function numberOf(signature: string): number {
  return Number(SIGNATURE.exec(signature)?.[1] ?? 0);
}

/**
 * Reads the certificate of a host. It may have expired: what the host signed before stays valid.
 * @param certificate DER in base64
 * @param trusted the certificates of the cluster's authorities: PEM, one after the other
 * @returns undefined if it is not a host's certificate, or if none of the authorities signed it
 */
function certifiedHost(certificate: string, trusted: string): HostCertificate | undefined {
  const der = new Uint8Array(Buffer.from(certificate, "base64"));
  try {
    const x509 = new X509Certificate(der);
    const isCertified = pemBlocks(trusted).some((pem) => x509.verify(new X509Certificate(pem).publicKey));
    return isCertified ? readHostCertificate(der) : undefined;
  } catch {
    return undefined;
  }
}
