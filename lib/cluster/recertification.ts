// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";
import { isDefect } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { Mode } from "../model/dry_run.ts";
import { errorMessage, VirtxError } from "../model/error.ts";
import { type MessageLike, msg } from "../model/message.ts";
import {
  phaseOf,
  type PublicRotation,
  type RotationPhase,
  trustedDuring,
} from "../pki/authority_rotation.ts";
import { type CaState, newestCa, NO_HOLDER, type SharedCa } from "../pki/ca_state.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import type { Signer } from "../pki/signer.ts";
import type { Clock } from "../std/clock.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import { listed } from "../std/listed.ts";
import type { RecertificationState } from "../wire/recertification.ts";
import type { Peer } from "./members/ports.ts";

/** How long clients have to learn a new authority before hosts show certificates of it. */
const CLIENTS_MS = 7 * 86_400_000;
/**
 * The pause between two phases. The target of a migration reads its certificates some moments before the
 * source does. If both were two phases apart, they would refuse each other.
 */
const MIGRATION_SETUP_MS = 10_000;
/** How many hosts renew at a time. One host makes all certificates, one after the other. */
const CONCURRENCY = 4;
const CANNOT = "Cannot rotate the cluster CA";

/** What is in the log when a phase is over. */
const DONE: Readonly<Record<RotationPhase, string>> = {
  trust: "all hosts trust the new CA, which signs from now on",
  renew: "all hosts have certificates of the new CA",
  forget: "all hosts have dropped the old CA",
};

/** Another host of the cluster. */
export interface OtherHost {
  readonly name: string;
  /** Undefined if it is away. */
  readonly peer: Peer | undefined;
}

/** Dependencies of {@link Recertification}. */
export interface RecertificationOptions {
  readonly ca: SharedCa;
  readonly signer: Pick<Signer, "found">;
  readonly credentials: CurrentCredentials;
  /**
   * All hosts but this one that were not removed.
   * @throws VirtxError unavailable if they are not known yet
   */
  readonly others: () => readonly OtherHost[];
  /** Whether a host was admitted and is not a member yet. */
  readonly hasNewcomer: () => boolean;
  /**
   * Makes another host trust exactly these authorities, and get its certificates from the first of them.
   * @throws VirtxError why it cannot
   */
  readonly adopt: (peer: Peer, authorities: string) => Promise<void>;
  /** Waits. Returns false if virtxd is stopping. */
  readonly pause: (ms: number) => Promise<boolean>;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A rotation that is under way. */
interface UnderWay {
  readonly rotation: PublicRotation;
  readonly phase: RotationPhase;
  /** The CAs that hosts have to trust in this phase, as PEM. */
  readonly trusted: string;
}

/** What keeps a host from the current phase. */
interface Obstacle {
  readonly reason: string;
  /** Whether it stays until an administrator acts. Then no rotation is begun. */
  readonly isLasting: boolean;
}

/**
 * Replaces the cluster's authority and all certificates while everything runs, on a holder of the
 * CA. A phase is over when every host has confirmed it, so a host never meets a certificate that it
 * does not trust. A host that is away keeps the phase open until it is back or was removed. Each step can be
 * repeated, and is a compare-and-set, so any holder can take over.
 */
export class Recertification {
  readonly #o: RecertificationOptions;
  /** Why hosts could not enter the current phase at the last attempt. */
  #waiting: readonly string[] = [];

  constructor(options: RecertificationOptions) {
    this.#o = options;
  }

  /**
   * The progress of the rotation.
   * @throws VirtxError unavailable if this host does not have the authority
   */
  async state(): Promise<RecertificationState> {
    const found = await this.#read();
    if (found === undefined) return { phase: "none", waiting: [], signsFrom: 0, fingerprint: "" };
    const { phase, rotation: { next, signsFrom } } = found;
    const fingerprint = new X509Certificate(next.certificate).fingerprint256;
    return { phase, waiting: this.#waiting, signsFrom, fingerprint };
  }

  /**
   * Makes a new authority, which {@link advance} puts in the place of the present one. Does nothing if that
   * is under way, unless it is urgent now.
   * @param isUrgent whether clients get no time to learn the new one
   * @throws VirtxError conflict if a host cannot take part; unavailable
   */
  async begin(isUrgent: boolean, { isDryRun }: Mode = {}): Promise<void> {
    const { ca, credentials, clock } = this.#o;
    await ca.change(CANNOT, (state) => state, { isDryRun }); // reads what other holders have done
    if (await this.#read() === undefined) {
      this.#trustedNow();
      const lasting = (await this.#tell(credentials.current.trusted)).filter(({ isLasting }) => isLasting);
      if (lasting.length > 0) throw cannotReplace("conflict", listed(lasting.map(({ reason }) => reason)));
      if (!isDryRun) await this.#found((state) => state.rotation === undefined, isUrgent);
    }
    if (isDryRun) return;
    if (ca.state && needsNewCa(ca.state)) await this.#found(needsNewCa, isUrgent);
    await ca.change(CANNOT, (state) => {
      const { rotation } = state;
      if (!isUrgent || !rotation || state.urgent) return state;
      const signsFrom = Math.min(rotation.signsFrom, clock());
      return { ...state, urgent: true, rotation: { ...rotation, signsFrom } };
    });
  }

  /** Starts a rotation, or replaces a new CA that has signed nothing yet, if that is still due by then. */
  async #found(isDue: (state: CaState) => boolean, isUrgent = false): Promise<void> {
    const { ca, signer, credentials, clock, log } = this.#o;
    const next = await signer.found(credentials.current.cluster);
    await ca.propose(CANNOT, next, (state) => {
      if (!isDue(state) || newestCa(state) === next.certificate) return state;
      const urgent = isUrgent || state.urgent;
      const rotation = {
        next: { certificate: next.certificate, qemu: next.qemu },
        before: state.rotation?.before ?? this.#trustedNow(),
        signsFrom: clock() + (urgent ? 0 : CLIENTS_MS),
      };
      return { ...state, rotation, urgent, exposed: undefined };
    });
    log.info("the cluster gets a new CA");
  }

  #trustedNow(): PublicRotation["before"] {
    const { trusted, qemu } = this.#o.credentials.current;
    if (qemu === undefined) throw cannotReplace("unavailable", "QEMU has no certificate on this host yet");
    return { hosts: trusted, qemu: qemu.trusted };
  }

  /**
   * Carries out the next steps for which all hosts are ready.
   * @param adoptHere does for this host what `adopt` does for the others
   * @returns whether all is in order. If not, it has to be tried again soon.
   */
  async advance(adoptHere: (authorities: string) => Promise<void>): Promise<boolean> {
    const { ca, clock } = this.#o;
    for (;;) {
      if (ca.state && needsNewCa(ca.state)) {
        // A holder that is leaving should get no further certificate.
        if (Object.values(ca.state.former).some((deadline) => deadline > clock())) return false;
        await this.#found(needsNewCa);
      }
      const found = await this.#read();
      if (found === undefined) {
        this.#waiting = [];
        return true;
      }
      const { phase, rotation: { next, signsFrom } } = found;
      const waiting = await this.#attempt(found.trusted, adoptHere);
      if (
        waiting.length > 0 && !await ca.has(next.certificate) && this.#o.others().every(({ peer }) => peer)
      ) {
        // All hosts are up and none has sent the new key, so it is lost.
        await this.#found((state) => phase === "trust" && isAt(state, found));
      }
      const isNew = waiting.join() !== this.#waiting.join();
      this.#waiting = waiting;
      if (waiting.length > 0) {
        if (isNew) this.#o.log.warn("the new CA has to wait", { phase, reason: listed(waiting) });
        return false;
      }
      if (phase === "trust" && clock() < signsFrom) return true;
      await this.#proceed(found);
      const hasMigrations = phase !== "forget" && this.#o.others().length > 0;
      if (hasMigrations && !await this.#o.pause(MIGRATION_SETUP_MS)) return false;
    }
  }

  /** Does all that belongs to a phase. Returns what is missing. */
  async #attempt(
    authorities: string,
    adoptHere: (authorities: string) => Promise<void>,
  ): Promise<readonly string[]> {
    try {
      await adoptHere(authorities);
      return (await this.#tell(authorities)).map(({ reason }) => reason);
    } catch (error) {
      if (isDefect(error)) throw error;
      return [errorMessage(error)];
    }
  }

  /** Begins the next phase, unless another holder was faster or has dropped one that knows the new key. */
  async #proceed(done: UnderWay): Promise<void> {
    const { phase, rotation } = done;
    await this.#o.ca.change(CANNOT, (state) => {
      if (!isAt(state, done) || needsNewCa(state)) return state;
      if (phase === "trust") return { ...state, signing: rotation.next.certificate };
      if (phase === "renew") return { ...state, rotation: { ...rotation, before: undefined } };
      return { ...state, rotation: undefined, urgent: state.exposed && state.urgent };
    });
    if (!isAt(this.#o.ca.state, done)) this.#o.log.info(DONE[phase]);
  }

  /** Makes all other hosts adopt authorities. Returns the obstacles at those that cannot. */
  async #tell(authorities: string): Promise<readonly Obstacle[]> {
    const obstacles: Obstacle[] = [];
    // Check this first: a newcomer that has joined by now is among the hosts that are asked next.
    if (this.#o.hasNewcomer()) obstacles.push({ reason: "a host is just joining", isLasting: false });
    await forEachConcurrently(CONCURRENCY, this.#o.others(), async (host) => {
      const obstacle = await this.#obstacleAt(host, authorities);
      if (obstacle !== undefined) obstacles.push(obstacle);
    });
    return obstacles.toSorted((a, b) => a.reason < b.reason ? -1 : 1);
  }

  async #obstacleAt({ name, peer }: OtherHost, authorities: string): Promise<Obstacle | undefined> {
    if (peer === undefined) return { reason: `${name} is unreachable`, isLasting: false };
    if (peer.isTooOld) return { reason: `${name} has to be upgraded`, isLasting: true };
    try {
      await this.#o.adopt(peer, authorities);
      return undefined;
    } catch (error) {
      if (isDefect(error)) throw error;
      return { reason: `${name}: ${errorMessage(error)}`, isLasting: false };
    }
  }

  /**
   * Undefined if there is no rotation.
   * @throws VirtxError unavailable if this host does not have the authority
   */
  async #read(): Promise<UnderWay | undefined> {
    if (await this.#o.ca.read() === undefined) throw cannotReplace("unavailable", NO_HOLDER);
    return underWay(this.#o.ca.state);
  }
}

function underWay(state: CaState | undefined): UnderWay | undefined {
  if (state?.rotation === undefined) return undefined;
  const { rotation, signing: certificate } = state;
  const phase = phaseOf(rotation, { certificate }), trusted = trustedDuring(rotation, { certificate });
  return phase && trusted && { rotation, phase, trusted: trusted.hosts };
}

/** Whether a rotation is still in the same phase, which each has its own list of CAs. */
function isAt(state: CaState | undefined, { trusted }: UnderWay): boolean {
  return underWay(state)?.trusted === trusted;
}

/** An exposed CA that already signs has to finish its rotation first. */
function needsNewCa({ exposed = false, rotation, signing }: CaState): boolean {
  return exposed && rotation?.next.certificate !== signing;
}

function cannotReplace(code: "conflict" | "unavailable", why: MessageLike): VirtxError {
  return new VirtxError(code, msg`${CANNOT}: ${why}`);
}
