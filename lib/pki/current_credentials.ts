// SPDX-License-Identifier: GPL-2.0-or-later
import { createPrivateKey, X509Certificate } from "node:crypto";
import { VirtxError } from "../model/error.ts";
import { dayOf } from "../std/clock.ts";
import type { Credentials } from "./credentials.ts";
import type { HostCertificate } from "./host_certificate.ts";
import { TrustedAuthorities } from "./trusted_authorities.ts";

/** How many certificates of each host are remembered: also the one before a renewal. */
const REMEMBERED = 2;

/**
 * The credentials of this host, the certificates of the others, and the hosts that were removed from the
 * cluster. All of them change while virtxd runs, so their users ask here for each connection, or watch.
 */
export class CurrentCredentials {
  #current: Credentials;
  #authorities: TrustedAuthorities | undefined;
  /** When each removed host was removed, in UTC milliseconds, by UUID. */
  #removed: ReadonlyMap<string, number> = new Map();
  #rejoined: Readonly<Record<string, number>> = {};
  /** The last certificates of each host by UUID, the latest first. */
  readonly #met = new Map<string, readonly HostCertificate[]>();
  readonly #watchers = new Set<() => void>();

  constructor(credentials: Credentials) {
    this.#current = credentials;
    this.meet(credentials);
  }

  get current(): Credentials {
    return this.#current;
  }

  /** The authorities of the cluster, which have to vouch for every other host. */
  get authorities(): TrustedAuthorities {
    const { trusted } = this.#current;
    if (this.#authorities?.pem !== trusted) this.#authorities = new TrustedAuthorities(trusted);
    return this.#authorities;
  }

  /**
   * Replaces the credentials after a renewal. Open connections keep the ones that they began with.
   * @throws VirtxError invalid if they are of another host or cluster, or if their key is not that of the
   * certificate. node:tls would accept such a key, and then refuse all connections.
   */
  replace(next: Credentials): void {
    const { cluster, host } = this.#current;
    if (next.cluster !== cluster || next.host !== host) {
      throw new VirtxError("invalid", "The new certificate belongs to another host or cluster");
    }
    if (!new X509Certificate(next.certificate).checkPrivateKey(createPrivateKey(next.key))) {
      throw new VirtxError("invalid", "The new key does not belong to the new certificate");
    }
    this.#current = next;
    this.meet(next);
    this.#tell();
  }

  /**
   * Replaces the list of removed hosts.
   * @param removed when each was removed, in UTC milliseconds, by UUID
   * @param rejoined those of the removals after which the host has joined again
   */
  revoke(removed: ReadonlyMap<string, number>, rejoined: Readonly<Record<string, number>> = {}): void {
    this.#rejoined = rejoined;
    // Watchers reconnect to all hosts, which a new token or invitation must not cause.
    if (String([...removed]) === String([...this.#removed])) return;
    this.#removed = new Map(removed);
    this.#tell();
  }

  /** When each removed host was removed, in UTC milliseconds, by UUID. */
  get removed(): ReadonlyMap<string, number> {
    return this.#removed;
  }

  /** Whether the host was removed after it got this certificate. It may have joined again since. */
  isRevoked({ host, issued }: Pick<HostCertificate, "host" | "issued">): boolean {
    return issued <= (this.#removed.get(host) ?? -Infinity);
  }

  /** Whether a host was removed, and has not joined again as far as this one knows. */
  isOut(host: string): boolean {
    return this.#removed.has(host) && this.#removed.get(host) !== this.#rejoined[host] &&
      this.certificatesOf(host).every((certificate) => this.isRevoked(certificate));
  }

  /** Why other hosts refuse this one, or undefined if they should not. @param now UTC milliseconds */
  fault(now: number): string | undefined {
    if (this.isRevoked(this.#current)) {
      return "this host was removed from the cluster; run virtxd join to rejoin";
    }
    const { validUntil } = this.#current;
    if (now < validUntil) return undefined;
    return `the certificate of this host has expired on ${dayOf(validUntil)}, and is not renewed yet`;
  }

  /** Remembers the certificate by which a host has just proved who it is. */
  meet(certificate: HostCertificate): void {
    const others = this.certificatesOf(certificate.host).filter(({ serial }) =>
      serial !== certificate.serial
    );
    const latest = [certificate, ...others].toSorted((a, b) => b.issued - a.issued).slice(0, REMEMBERED);
    this.#met.set(certificate.host, latest);
  }

  /**
   * The last certificates of a host, the latest first. Empty if there was no connection to it yet. What a
   * host has signed may arrive after its new certificate.
   */
  certificatesOf(host: string): readonly HostCertificate[] {
    return this.#met.get(host) ?? [];
  }

  /** All that {@link certificatesOf} would return. */
  get met(): Iterable<HostCertificate> {
    return this.#met.values().flatMap((certificates) => certificates);
  }

  /** Calls back after each change, until disposed. */
  watch(changed: () => void): Disposable {
    const watcher = () => changed(); // the same function may watch twice
    this.#watchers.add(watcher);
    return { [Symbol.dispose]: () => void this.#watchers.delete(watcher) };
  }

  #tell(): void {
    for (const changed of this.#watchers) changed();
  }
}
