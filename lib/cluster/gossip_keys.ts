// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../diagnostics/defect.ts";
import type { Health } from "../diagnostics/health.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { Mode } from "../model/dry_run.ts";
import { errorDetail, VirtxError } from "../model/error.ts";
import { type MessageLike, msg } from "../model/message.ts";
import { issuedAt } from "../pki/host_certificate.ts";
import type { SerfAgent } from "../serf/agent.ts";
import type { KeyAction } from "../serf/keys.ts";
import { newSerfKey } from "../serf/keyring.ts";
import type { Clock } from "../std/clock.ts";
import { Mutex } from "../std/mutex.ts";
import type { KeyRotationFile } from "./key_rotation.ts";

/** Identifies the fault in {@link Health}. */
const CAUSE = "serf key";

/** Dependencies of {@link GossipKeys}. */
export interface GossipKeysOptions {
  /** Connects to this host's agent. Its commands about keys wait for all agents of the cluster. */
  readonly agent: () => Promise<Pick<SerfAgent, "members" | "keys" | "changeKey"> & AsyncDisposable>;
  /** Remembers a replacement that was interrupted. New hosts also get the key in this file. */
  readonly file: Pick<KeyRotationFile, "read" | "write">;
  /** When hosts were removed from the cluster, in UTC milliseconds. */
  readonly removals: () => Iterable<number>;
  /** Whether a host has got the keys of the cluster, but is not seen yet. */
  readonly hasNewcomer: () => boolean;
  /**
   * Why the wrong hosts would get a new key, or undefined if the right ones do.
   * @param alive the names of all agents that are alive
   */
  readonly obstacle: (alive: ReadonlySet<string>) => MessageLike | undefined;
  readonly clock: Clock;
  readonly health: Health;
  readonly log: Logger;
}

/**
 * Replaces the key that encrypts gossip, so that hosts that were removed can neither read nor send any more.
 * Only one host does that: the leading holder of the CA.
 */
export class GossipKeys {
  readonly #o: GossipKeysOptions;
  readonly #turns = new Mutex();

  constructor(options: GossipKeysOptions) {
    this.#o = options;
  }

  /**
   * Replaces the key if a host was removed since the last time. Reports it if that is not possible.
   * @returns whether all is in order
   */
  async replaceIfDue(): Promise<boolean> {
    const { file, removals, health, log } = this.#o;
    try {
      const removed = Math.max(0, ...removals());
      if (removed > 0 && removed > (await file.read()).replaced) await this.#replace(removed);
      health.clear(CAUSE);
      return true;
    } catch (error) {
      logFailure(log, "warn", "cannot replace the Serf key", error);
      const reason = msg`hosts that were removed still know the Serf key: ${errorDetail(error)}`;
      health.report(CAUSE, { code: "gossip_key_stale", subject: "cluster", reason });
      return false;
    }
  }

  /**
   * Replaces the key now.
   * @throws VirtxError unavailable, for example if a host is away: it would not find the cluster again
   */
  async replace({ isDryRun }: Mode = {}): Promise<void> {
    if (!isDryRun) {
      await this.#replace(this.#o.clock());
      this.#o.health.clear(CAUSE);
      return;
    }
    await using agent = await this.#o.agent();
    await this.#requireRight(agent);
  }

  /**
   * Each step can be repeated. A replacement that was interrupted is finished with the same key, unless a
   * removed host may know that key.
   * @param known UTC milliseconds. Hosts that were removed up to this time must not know the new key
   */
  async #replace(known: number): Promise<void> {
    using _turn = await this.#turns.lock();
    const { agent: connect, file, clock, log } = this.#o;
    await using agent = await connect();
    const stored = await file.read();
    // A host that is admitted after the key was made must not seem to be older than the key.
    const { next, made } = stored.next !== undefined && stored.made !== undefined && stored.made > known
      ? { next: stored.next, made: stored.made }
      : { next: newSerfKey(), made: Math.max(issuedAt(clock()), known + 1) };
    // Store the key before the hosts are counted. A host that is admitted from now on gets it too. A host
    // that was admitted earlier delays the replacement until it has joined.
    await file.write({ replaced: stored.replaced, next, made });
    const names = await this.#requireRight(agent);
    // An agent that has failed since then is not asked. Without the key, it would be alone for good.
    const change = async (action: KeyAction) => {
      const done = await agent.changeKey(action, next);
      if (done < names.size) {
        throw cannotReplace(`only ${done} of ${names.size} hosts are there to ${action} it`);
      }
    };
    await change("install");
    await change("use");
    // A host that has joined since then may still send with an old key.
    const isNew = (await this.#requireRight(agent)).difference(names).size > 0;
    if (isNew) throw cannotReplace("a host has just joined");
    for (const key of await agent.keys()) if (key !== next) await agent.changeKey("remove", key);
    await file.write({ replaced: made });
    log.info("replaced the key of Serf");
  }

  /**
   * Returns the names of the agents that are alive.
   * @throws VirtxError unavailable if these are not exactly the hosts that may have the key
   */
  async #requireRight(agent: Pick<SerfAgent, "members">): Promise<ReadonlySet<string>> {
    // Check this first: a newcomer that has joined by now is in the list of members that is read next.
    if (this.#o.hasNewcomer()) throw cannotReplace("a host is just joining");
    const alive = (await agent.members()).filter(({ status }) => status === "alive");
    const names = new Set(alive.map(({ name }) => name));
    const obstacle = this.#o.obstacle(names);
    if (obstacle !== undefined) throw cannotReplace(obstacle);
    return names;
  }
}

function cannotReplace(why: MessageLike): VirtxError {
  return new VirtxError("unavailable", msg`Cannot replace the Serf key: ${why}`);
}
