// SPDX-License-Identifier: GPL-2.0-or-later
import { X509Certificate } from "node:crypto";
import { isDefect } from "../diagnostics/defect.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { Mode } from "../model/dry_run.ts";
import { errorMessage, isNotFound, VirtxError } from "../model/error.ts";
import type { Authority } from "../pki/authority.ts";
import type { AuthorityFile } from "../pki/authority_file.ts";
import {
  type AuthorityRotation,
  phaseOf,
  type RotationPhase,
  trustedDuring,
} from "../pki/authority_rotation.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import type { Signer } from "../pki/signer.ts";
import type { Clock } from "../std/clock.ts";
import { forEachConcurrently } from "../std/concurrently.ts";
import { listed } from "../std/listed.ts";
import { Mutex } from "../std/mutex.ts";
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
  readonly authority: AuthorityFile;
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
   * @throws VirtxError not_found if it runs an earlier version; why it cannot
   */
  readonly adopt: (peer: Peer, authorities: string) => Promise<void>;
  /** Signs the list of who has access with the authority that is in use now. @throws VirtxError */
  readonly signAccess: () => Promise<void>;
  /** Whether the authority with this certificate has signed that list. */
  readonly hasSignedAccess: (authority: string) => boolean;
  /** Waits. Returns false if virtxd is stopping. */
  readonly pause: (ms: number) => Promise<boolean>;
  readonly clock: Clock;
  readonly log: Logger;
}

/** A rotation that is under way. */
interface UnderWay {
  readonly rotation: AuthorityRotation;
  readonly phase: RotationPhase;
  readonly signing: Authority;
}

/** What keeps a host from the current phase. */
interface Obstacle {
  readonly reason: string;
  /** Whether it stays until an administrator acts. Then no rotation is begun. */
  readonly isLasting: boolean;
}

/**
 * Replaces the cluster's authority and all certificates while everything runs, on the host that has the
 * authority. A phase is over when every host has confirmed it, so a host never meets a certificate that it
 * does not trust. A host that is away keeps the phase open until it is back or was removed. Each step can be
 * repeated.
 */
export class Recertification {
  readonly #o: RecertificationOptions;
  /** Held while the files are changed. */
  readonly #turns = new Mutex();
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
    const { authority, signer, credentials, clock, log } = this.#o;
    using _turn = await this.#turns.lock();
    const signsFrom = isUrgent ? clock() : clock() + CLIENTS_MS;
    const found = await this.#read();
    if (found !== undefined) {
      const { rotation } = found;
      if (signsFrom < rotation.signsFrom && !isDryRun) {
        await authority.rotation.write({ ...rotation, signsFrom });
      }
      return;
    }
    const { cluster, trusted, qemu } = credentials.current;
    if (qemu === undefined) throw cannotReplace("unavailable", "QEMU has no certificate on this host yet");
    const lasting = (await this.#tell(trusted)).filter(({ isLasting }) => isLasting);
    if (lasting.length > 0) throw cannotReplace("conflict", listed(lasting.map(({ reason }) => reason)));
    if (isDryRun) return;
    const next = await signer.found(cluster);
    await authority.rotation.write({ next, before: { hosts: trusted, qemu: qemu.trusted }, signsFrom });
    log.info("the cluster gets a new CA");
  }

  /**
   * Carries out the next steps for which all hosts are ready.
   * @param adoptHere does for this host what `adopt` does for the others
   * @returns whether all is in order. If not, it has to be tried again soon.
   */
  async advance(adoptHere: (authorities: string) => Promise<void>): Promise<boolean> {
    for (;;) {
      const found = await this.#read();
      const trusted = found && trustedDuring(found.rotation, found.signing);
      if (found === undefined || trusted === undefined) {
        this.#waiting = [];
        return true;
      }
      const { phase, rotation: { next } } = found;
      if (phase === "trust" && this.#o.hasSignedAccess(next.certificate)) {
        // This host was restored from a copy of its disk. The others may have forgotten that authority.
        await this.#o.authority.write(next);
        continue;
      }
      const waiting = await this.#attempt(phase, trusted.hosts, adoptHere);
      const isNew = waiting.join() !== this.#waiting.join();
      this.#waiting = waiting;
      if (waiting.length > 0) {
        if (isNew) this.#o.log.warn("the new CA has to wait", { phase, reason: listed(waiting) });
        return false;
      }
      if (!await this.#proceed(phase)) return true;
      const hasMigrations = phase !== "forget" && this.#o.others().length > 0;
      if (hasMigrations && !await this.#o.pause(MIGRATION_SETUP_MS)) return false;
    }
  }

  /** Does all that belongs to a phase. Returns what is missing. */
  async #attempt(
    phase: RotationPhase,
    authorities: string,
    adoptHere: (authorities: string) => Promise<void>,
  ): Promise<readonly string[]> {
    try {
      await adoptHere(authorities);
      const obstacles = await this.#tell(authorities);
      if (phase === "renew") await this.#o.signAccess();
      return obstacles.map(({ reason }) => reason);
    } catch (error) {
      if (isDefect(error)) throw error;
      return [errorMessage(error)];
    }
  }

  /** Begins the next phase. Returns false if it is too early for that. */
  async #proceed(phase: RotationPhase): Promise<boolean> {
    const { authority, clock, log } = this.#o;
    using _turn = await this.#turns.lock();
    const rotation = await authority.rotation.read(); // it may have become urgent
    if (rotation === undefined) return true;
    const { next, signsFrom } = rotation;
    if (phase === "trust" && clock() < signsFrom) return false;
    if (phase === "trust") await authority.write(next);
    else if (phase === "renew") await authority.rotation.write({ next, signsFrom });
    else await authority.rotation.remove();
    log.info(DONE[phase]);
    return true;
  }

  /** Makes all other hosts adopt authorities. Returns the obstacles at those that cannot. */
  async #tell(authorities: string): Promise<readonly Obstacle[]> {
    const obstacles: Obstacle[] = [];
    // Check this first: a newcomer that has joined by now is among the hosts that are asked next.
    if (this.#o.hasNewcomer()) obstacles.push({ reason: "a host is just joining", isLasting: false });
    const others = this.#o.others();
    const second = others.find(({ peer }) => peer?.isSigner);
    if (second !== undefined) {
      // It may be in another phase, and hosts get their certificates from either.
      const reason = `${second.name} has the cluster CA as well, until one of both hosts leaves`;
      return [{ reason, isLasting: true }];
    }
    await forEachConcurrently(CONCURRENCY, others, async (host) => {
      const obstacle = await this.#obstacleAt(host, authorities);
      if (obstacle !== undefined) obstacles.push(obstacle);
    });
    return obstacles.toSorted((a, b) => a.reason < b.reason ? -1 : 1);
  }

  async #obstacleAt({ name, peer }: OtherHost, authorities: string): Promise<Obstacle | undefined> {
    if (peer === undefined) return { reason: `${name} is unreachable`, isLasting: false };
    try {
      await this.#o.adopt(peer, authorities);
      return undefined;
    } catch (error) {
      if (isDefect(error)) throw error;
      if (isNotFound(error)) {
        return { reason: `${name} runs an earlier version of virtxd, which cannot do that`, isLasting: true };
      }
      return { reason: `${name}: ${errorMessage(error)}`, isLasting: false };
    }
  }

  /**
   * Undefined if there is no rotation.
   * @throws VirtxError unavailable if this host does not have the authority
   */
  async #read(): Promise<UnderWay | undefined> {
    const { authority } = this.#o;
    const signing = await authority.read();
    if (signing === undefined) {
      throw cannotReplace("unavailable", "no active host has it");
    }
    const rotation = await authority.rotation.read();
    const phase = rotation && phaseOf(rotation, signing);
    return rotation && phase && { rotation, phase, signing };
  }
}

function cannotReplace(code: "conflict" | "unavailable", why: string): VirtxError {
  return new VirtxError(code, `Cannot rotate the cluster CA: ${why}`);
}
