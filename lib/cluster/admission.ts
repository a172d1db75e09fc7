// SPDX-License-Identifier: GPL-2.0-or-later
import { createPublicKey, X509Certificate } from "node:crypto";
import type { Logger } from "../diagnostics/log.ts";
import { changeHostUuid } from "../libvirt/host_uuid.ts";
import type { Peer } from "./members/ports.ts";
import type { VersionRefusal } from "./members/version_gate.ts";
import { HostState } from "../model/enums.ts";
import { VirtxError } from "../model/error.ts";
import { type MessageLike, msg } from "../model/message.ts";
import { NO_HOLDER, type SharedCa } from "../pki/ca_state.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { issuedAt, readHostCertificate } from "../pki/host_certificate.ts";
import { INVITATION_MS, type Invitations } from "../pki/invitations.ts";
import { fingerprintOf, formatJoinToken } from "../pki/join_token.ts";
import { pemBlocks } from "../pki/pem.ts";
import {
  type LateRenewal,
  type ProvenRequest,
  RENEWAL,
  requirePossession,
  signerOf,
} from "../pki/proven_request.ts";
import type { RevocationLists } from "../pki/authority.ts";
import type { HostCertificates, Signer } from "../pki/signer.ts";
import { formatAddress } from "../std/address.ts";
import { RateLimit } from "../std/rate_limit.ts";
import type { Invitation, JoinAnswer, JoinRequest, OpenInvitations } from "../wire/joining.ts";
import type { Cluster } from "./cluster.ts";

/** The port at which hosts join if their administrator names none. */
const JOIN_PORT = 8080;
/** How long a host may take from its admission until the others see it. */
const JOINING_MS = 5 * 60_000;
/**
 * How many refused tokens are answered in a second. Guessing a valid one is hopeless even without this limit.
 */
const REFUSALS = 10;
/** How many members a new host learns. It needs one that answers. */
const MEMBERS = 16;
/** When a large cluster returns, a longer queue of expired hosts would only run into their timeouts. */
const LATE_MAX = 8;

type Renewed = HostCertificates & { readonly trusted: string };

/** Dependencies of {@link Admission}. */
export interface AdmissionOptions {
  readonly cluster: Pick<Cluster, "hosts" | "member">;
  /** This host's UUID. */
  readonly self: string;
  readonly authority: Pick<SharedCa, "read"> & {
    /** Runs `certify` unless the current access list shows that the host was removed. */
    renewing(host: string, isRemoved: () => boolean, certify: () => Promise<Renewed>): Promise<Renewed>;
  };
  readonly signer: Pick<Signer, "certify" | "remember" | "revoke">;
  readonly credentials: Pick<CurrentCredentials, "isRevoked" | "isOut" | "certificatesOf">;
  /** The certificates of removed hosts that other holders may have issued. */
  readonly issuedElsewhere: () => Promise<Parameters<Signer["remember"]>[0]>;
  readonly invitations: Invitations;
  /** The certificates of the cluster's authorities, as PEM. */
  readonly trusted: () => string;
  /** Serf's keys in base64, the one in use first. @throws VirtxError unavailable */
  readonly serfKeys: () => Promise<readonly string[]>;
  /** Why a new host would refuse to start beside the members, if it would. */
  readonly versionRefusal: () => Promise<VersionRefusal | undefined>;
  readonly log: Logger;
}

/** Invites new hosts to the cluster and admits them, on a holder of the CA. */
export class Admission {
  readonly #o: AdmissionOptions;
  readonly #refusals = new RateLimit(REFUSALS);
  /** When hosts were admitted that have been members since, by UUID. */
  readonly #arrived = new Map<string, number>();
  /** The hosts whose expired certificates are being renewed. */
  readonly #late = new Set<string>();

  constructor(options: AdmissionOptions) {
    this.#o = options;
  }

  /** Whether a host was admitted a moment ago and is not a member yet. */
  get hasNewcomer(): boolean {
    const { cluster, invitations, credentials } = this.#o;
    return invitations.admitted.filter(({ host, at }) => {
      if (at <= (this.#arrived.get(host) ?? 0)) return false;
      const isSeen = cluster.member(host)?.cstate === HostState.active;
      if (isSeen) this.#arrived.set(host, at);
      return !isSeen && invitations.clock() - at < JOINING_MS && !credentials.isRevoked({ host, issued: at });
    }).length > 0;
  }

  /** The certificates of the cluster's authorities, as PEM. */
  get trusted(): string {
    return this.#o.trusted();
  }

  /** Whether only this host knows the invitation. @param secret in hexadecimal digits */
  async isLocal(secret: string): Promise<boolean> {
    return await this.#o.invitations.local(Uint8Array.fromHex(secret)) !== undefined;
  }

  /** @throws VirtxError unavailable if no live host has the cluster's authority */
  async invite(): Promise<Invitation> {
    const { invitations } = this.#o;
    const { certificate, peer } = await this.requireInviting();
    const secret = await invitations.create();
    return {
      token: formatJoinToken({ secret, fingerprint: fingerprintOf(certificate) }),
      address: peer.port === JOIN_PORT
        ? peer.address
        : formatAddress({ hostname: peer.address, port: peer.port }),
      expires: invitations.clock() + INVITATION_MS,
    };
  }

  async openInvitations(): Promise<OpenInvitations> {
    return { items: (await this.#o.invitations.open()).map((expires) => ({ expires })) };
  }

  /** The authority and the address for an invitation. @throws VirtxError unavailable */
  async requireInviting(): Promise<{ readonly certificate: string; readonly peer: Peer }> {
    const { authority, cluster, self } = this.#o;
    const { certificate } = await authority.read() ?? notHere();
    const peer = cluster.member(self)?.peer;
    if (peer !== undefined && !peer.closed) return { certificate, peer };
    throw new VirtxError(
      "unavailable",
      "Cannot invite a host: this one is not reachable for others yet. On a single host, run virtxd init first",
    );
  }

  /**
   * Certifies an invited host, and tells it what it needs to become a member.
   * @throws VirtxError denied if it is not invited; invalid; conflict if it cannot be told from another host
   */
  async admit({ secret, name, certificate: request, earlier }: JoinRequest): Promise<JoinAnswer> {
    const { authority, signer, invitations, serfKeys, log } = this.#o;
    if (await authority.read() === undefined) notHere();
    const { host, names, addresses, tlsKey, signingKey } = request;
    const invitee = { host, name, request: JSON.stringify([host, names, addresses, tlsKey, signingKey]) };
    const refusal = await this.#o.versionRefusal();
    try {
      // The token is checked first: signatures take time, and nobody without a token may cause that work.
      await invitations.use(new Uint8Array(Buffer.from(secret, "hex")), invitee, (isFirst) => {
        requirePossession(request, secret);
        if (refusal) throw new VirtxError("conflict", `${refusal.what}: ${refusal.todo}`);
        this.#requireValid(host);
        const isMember = earlier !== undefined && provesHost(earlier, request, this.trusted);
        if (isFirst) this.#requireFree({ ...request, name, isMember });
      });
    } catch (error) {
      if (!(error instanceof VirtxError) || error.kind !== "denied") throw error;
      if (this.#refusals.exceeded()) {
        throw new VirtxError("overloaded", "Too many hosts try to join with invalid tokens", {
          retryAfterS: 2,
        });
      }
      log.warn("a host was refused", { name, reason: error.message });
      throw error;
    }
    const answer = {
      trusted: this.trusted,
      ...await signer.certify(request),
      serfKeys: await serfKeys(),
      members: this.#members(),
    };
    log.info("host admitted", { host, name, address: addresses[0] });
    return answer;
  }

  /**
   * Renews the certificates of a member.
   * @param host its UUID, as its connection proves
   * @throws VirtxError denied if the request is for another host; invalid; conflict
   */
  async renew(
    host: string,
    request: ProvenRequest,
    isRemoved: () => boolean = () => this.#o.credentials.isOut(host),
  ): Promise<Renewed> {
    if (request.host !== host) {
      throw new VirtxError("denied", `Host ${host} may not ask for the certificate of ${request.host}`);
    }
    requirePossession(request, RENEWAL);
    this.#requireFree({ ...request, isMember: true });
    const certify = async () => {
      // Outside a rotation only the signing CA counts, even if this host's own credentials lag behind.
      const { certificate: trusted } = await this.#o.authority.read() ?? notHere();
      return { trusted, ...await this.#o.signer.certify(request) };
    };
    return await this.#o.authority.renewing(host, isRemoved, certify);
  }

  /**
   * Renews the certificates of a member that was off until they expired. An old key alone is not enough,
   * since it may come from a discarded disk: the host must also say in Serf that this one has expired.
   * @throws VirtxError denied, overloaded; as {@link renew}
   */
  async renewExpired(renewal: LateRenewal): Promise<Renewed> {
    const { cluster, credentials, invitations, log } = this.#o;
    const { request, request: { host, addresses } } = renewal;
    const refusal = (why: MessageLike) =>
      new VirtxError("denied", msg`Cannot renew the expired certificate: ${why}`);
    const member = cluster.member(host);
    // First, so that strangers normally cause no signature check.
    if (member?.cstate !== HostState.active || member.peer.expired === undefined) {
      throw refusal("the host was removed, or Serf does not show yet that it is back");
    }
    const earlier = signerOf(renewal, this.trusted);
    if (earlier?.host !== host) throw refusal("the request is not signed by that host");
    if (invitations.clock() < earlier.validUntil) throw refusal("it is still valid here; check the clocks");
    const isReplaced = credentials.certificatesOf(host).some(({ issued }) => issued > earlier.issued);
    if (isReplaced || member.peer.expired !== earlier.validUntil) {
      throw refusal(msg`the host has used a later one; use [virtx host invite] to rejoin`);
    }
    if (addresses.join() !== member.peer.address) throw refusal("Serf knows the host by another address");
    if (this.#late.has(host) || this.#late.size >= LATE_MAX) {
      throw new VirtxError("overloaded", "Too many hosts renew expired certificates", { retryAfterS: 10 });
    }
    this.#late.add(host);
    try {
      const renewed = await this.renew(host, request, () => credentials.isRevoked(earlier));
      log.info("renewed an expired certificate", { host, name: member.peer.name });
      return renewed;
    } finally {
      this.#late.delete(host);
    }
  }

  /** Remembers the certificates by which hosts have proved who they are. @throws VirtxError unavailable */
  async remember(met: Parameters<Signer["remember"]>[0]): Promise<void> {
    await this.#o.signer.remember(met);
  }

  /** Lists the certificates of removed hosts, for libvirt and QEMU. @throws VirtxError unavailable */
  async revoked(): Promise<RevocationLists> {
    const { signer, credentials, issuedElsewhere } = this.#o;
    await signer.remember(await issuedElsewhere());
    return await signer.revoke((certificate) => credentials.isRevoked(certificate));
  }

  /**
   * Checks that a certificate which is made now would be accepted.
   * @throws VirtxError unavailable
   */
  #requireValid(host: string): void {
    const issued = issuedAt(this.#o.invitations.clock());
    if (!this.#o.credentials.isRevoked({ host, issued })) return;
    throw new VirtxError(
      "unavailable",
      "This host was removed from the cluster just now, or while the clock was ahead: try again later",
      { retryAfterS: 1 },
    );
  }

  /**
   * Checks that no other host has the UUID, a name or an address of this one. A new host may replace one that
   * has failed. A member may not, since somebody could have broken into it.
   * @param wanted.name in the cluster
   * @param wanted.isMember whether it has proved to be the host with this UUID
   * @throws VirtxError conflict
   */
  #requireFree(
    wanted: Pick<ProvenRequest, "host" | "names" | "addresses"> & {
      readonly name?: string;
      readonly isMember: boolean;
    },
  ): void {
    const { host, name, names, addresses, isMember } = wanted;
    for (const { peer, cstate } of this.#o.cluster.hosts()) {
      const counts = isMember ? cstate !== HostState.left : cstate === HostState.active;
      if (!counts || (isMember && peer.uuid === host)) continue;
      const other = `"${peer.name}" (${peer.address})`;
      if (peer.uuid === host) {
        throw new VirtxError(
          "conflict",
          `${other} has the same host UUID, ${host}. Give this host one of its own: ` +
            changeHostUuid(crypto.randomUUID()),
        );
      }
      if (peer.name === name || names.some((own) => mayMeanTheSame(own, peer.name.toLowerCase()))) {
        throw new VirtxError(
          "conflict",
          `${other} has the same name. Give this host one of its own: hostnamectl set-hostname NAME`,
        );
      }
      if (addresses.includes(peer.address)) {
        throw new VirtxError("conflict", `${other} already has the address ${peer.address}`);
      }
    }
  }

  /** Addresses of live hosts, this one first. */
  #members(): readonly string[] {
    const { cluster, self } = this.#o;
    const live = [...cluster.hosts()].filter(({ cstate }) => cstate === HostState.active);
    return live.toSorted((a, b) => Number(b.peer.uuid === self) - Number(a.peer.uuid === self))
      .slice(0, MEMBERS).map(({ peer }) => peer.address);
  }
}

/**
 * Whether one of the authorities has issued the certificate to this host and this signing key. It may have
 * expired.
 */
function provesHost(
  certificate: string,
  { host, signingKey }: JoinRequest["certificate"],
  authorities: string,
): boolean {
  const told = readHostCertificate(certificate);
  return told.host === host && told.signingKey.equals(createPublicKey(signingKey)) &&
    pemBlocks(authorities).some((authority) =>
      new X509Certificate(certificate).verify(new X509Certificate(authority).publicKey)
    );
}

/**
 * Whether two names of DNS are the same, or one is the short form of the other: virt1 and virt1.example.org.
 */
function mayMeanTheSame(a: string, b: string): boolean {
  return a === b || a.startsWith(`${b}.`) || b.startsWith(`${a}.`);
}

function notHere(): never {
  throw new VirtxError(
    "unavailable",
    msg`Cannot admit a host: ${NO_HOLDER}`,
  );
}
