// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure, unlessDefect } from "../../diagnostics/defect.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { errorMessage } from "../../model/error.ts";
import { inBackground } from "../../std/background.ts";
import type { Clock } from "../../std/clock.ts";
import { Job } from "../../std/regularly.ts";
import type { Timers } from "../../std/timers.ts";
import {
  type MemberChange,
  type Members,
  ownTags,
  RETIRED_TAGS,
  type Standing,
  TAGS,
  twinOf,
} from "./members.ts";
import type { Member, Peer, SerfEvent, SerfPort } from "./ports.ts";

/** The agent drops events when its queue is full, so its list of members is read again this often. */
const RECONCILE_MS = 60_000;

/** Dependencies of {@link Membership}. */
export interface MembershipOptions {
  /** Undefined if this host is alone. */
  readonly serf: SerfPort | undefined;
  readonly self: string;
  /** The port of this host's API, for the other hosts. */
  readonly apiPort: number;
  /** The port where this host serves others by mutual TLS. Undefined if it is not secured. */
  readonly hostPort?: number | undefined;
  /** The version of virtxd. */
  readonly version: string;
  /** Updated from Serf's events. */
  readonly members: Members;
  /** Called after each update of the members. */
  readonly onMembers: (changes: readonly MemberChange[]) => void;
  /** Called with the name and the payload of each user event. */
  readonly onRecord: (name: string, payload: Uint8Array) => void;
  /** Called when the connection to Serf is lost, and when the members are current again. */
  readonly onConnection: () => void;
  /** Called when an event could not be processed, which is a defect of virtxd. */
  readonly onDefect: (kind: SerfEvent["kind"], reason: string) => void;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly log: Logger;
}

/** This host as a member of the Serf cluster: sets its tags, and follows the events of its agent. */
export class Membership implements Disposable {
  readonly #o: MembershipOptions;
  #standing: Standing = "host";
  /** The id of this host's storage. */
  #storage: string | undefined;
  /** This host's own Serf member. */
  #own: Member | undefined;
  #credentials: Pick<Peer, "isSigner" | "expired"> = {};
  #isFollowing = false;
  #joinedAt: number | undefined;
  #staleSince: number | undefined;
  #reconciliation: Disposable | undefined;
  #stopped = false;

  constructor(options: MembershipOptions) {
    this.#o = options;
  }

  /**
   * Sets the tags, reads the members, and follows the agent until disposed.
   * @throws VirtxError the errors of the agent
   */
  async join(): Promise<void> {
    const { serf, self, members, timers, log } = this.#o;
    if (!serf) return;
    if (await this.twin() !== undefined) this.#standing = "twin";
    inBackground(this.#follow(serf));
    this.#isFollowing = true;
    await this.#setTags(serf);
    await this.#reconcile(serf);
    this.#joinedAt = timers.now();
    const schedule = { timers: this.#o.timers, pauseMs: () => RECONCILE_MS };
    this.#reconciliation = new Job(() => this.#reconcileAgain(serf), schedule).runIn(RECONCILE_MS);
    log.info("joined the cluster", { host: self, member: this.ownName, members: members.alive });
  }

  /** When this host joined, on the clock of the timers. Undefined if it has not. */
  get joinedAt(): number | undefined {
    return this.#joinedAt;
  }

  /** When the connection to Serf was lost, in UTC milliseconds. Undefined while connected. */
  get staleSince(): number | undefined {
    return this.#staleSince;
  }

  /** The node name of this host's agent, once it is known. */
  get ownName(): string | undefined {
    return this.#own?.name;
  }

  /** How the other hosts see this machine. */
  get standing(): Standing {
    return this.#standing;
  }

  /** Announces how the other hosts are to see this machine, now or when it joins. */
  async stand(standing: Standing): Promise<void> {
    this.#standing = standing;
    await this.#retag("cannot tell the other hosts what this one is");
  }

  /** The id of this host's storage, if it is known. */
  get storage(): string | undefined {
    return this.#storage;
  }

  /** Announces the storage of this host, now or when it joins. */
  async tellStorage(id: string | undefined): Promise<void> {
    this.#storage = id;
    await this.#retag("cannot tell the other hosts about the storage");
  }

  /** Announces whether this host has the CA key, and whether its certificate has expired. */
  async tellCredentials({ isSigner, expired }: Pick<Peer, "isSigner" | "expired">): Promise<void> {
    if (isSigner === this.#credentials.isSigner && expired === this.#credentials.expired) return;
    this.#credentials = { isSigner, expired };
    await this.#retag("cannot tell the other hosts about the credentials");
  }

  /**
   * Returns another live machine that announces this host's UUID, or undefined if Serf knows none.
   * @throws VirtxError `unavailable` if the agent does not answer; never after this host has joined
   */
  async twin(): Promise<Member | undefined> {
    const { serf, self, members } = this.#o;
    if (!serf) return undefined;
    this.#own ??= await serf.self();
    return twinOf(this.#isFollowing ? members.all() : await serf.members(), this.#own, self);
  }

  /** Stops following the agent, which stays a member. */
  [Symbol.dispose](): void {
    this.#stopped = true;
    this.#reconciliation?.[Symbol.dispose]();
  }

  /** Tags are removed explicitly, because the agent keeps those of the previous start. */
  async #setTags(serf: SerfPort): Promise<void> {
    const tags = ownTags(this.#standing, this.#o.self, { ...this.#o, ...this.#credentials }, this.#storage);
    await serf.setTags(tags, [...Object.values(TAGS), ...RETIRED_TAGS].filter((name) => !(name in tags)));
  }

  /** Announces changed tags. While the agent is away this fails quietly: all tags are set when it is back. */
  async #retag(failure: string): Promise<void> {
    const { serf, log } = this.#o;
    if (this.#isFollowing && serf) await this.#setTags(serf).catch(unlessDefect(log, failure));
  }

  async #follow(serf: SerfPort): Promise<void> {
    for await (const event of serf.events) {
      if (this.#stopped) return;
      try {
        this.#process(event, serf);
      } catch (error) { // a defect must not end the loop
        this.#o.onDefect(event.kind, errorMessage(error));
        unlessDefect(this.#o.log, "cannot process an event of the Serf agent", { kind: event.kind })(error);
      }
    }
  }

  #process(event: SerfEvent, serf: SerfPort): void {
    const { members, onMembers, onRecord, onConnection, clock, log } = this.#o;
    switch (event.kind) {
      case "connected":
        return inBackground(this.#rejoin(serf));
      case "disconnected":
        this.#staleSince ??= clock();
        log.warn("Serf is unreachable, showing the cluster as it was", { reason: event.reason });
        return onConnection();
      case "members":
        return onMembers(
          event.change === "reap" ? members.forget(event.members) : members.update(event.members),
        );
      case "user":
        return onRecord(event.name, event.payload);
    }
  }

  /** Restores what the agent may have lost, and catches up, after the connection was lost. */
  async #rejoin(serf: SerfPort): Promise<void> {
    try {
      this.#own = await serf.self();
      await this.#setTags(serf);
      await this.#reconcile(serf);
      this.#staleSince = undefined;
      this.#o.onConnection();
      this.#o.log.info("Serf is back");
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot rejoin the cluster", error); // will be repeated
    }
  }

  async #reconcileAgain(serf: SerfPort): Promise<void> {
    if (!serf.connected) return;
    if (this.#staleSince !== undefined) return await this.#rejoin(serf);
    try {
      await this.#reconcile(serf);
    } catch (error) {
      logFailure(this.#o.log, "warn", "cannot read Serf's members", error);
    }
  }

  async #reconcile(serf: SerfPort): Promise<void> {
    const members = await serf.members();
    if (!this.#stopped) this.#o.onMembers(this.#o.members.replace(members));
  }
}
