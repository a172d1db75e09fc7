// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import type { Logger } from "../diagnostics/log.ts";
import { Queue } from "../std/queue.ts";
import { parseAgentAddress } from "./address.ts";
import { EVENT, KEY_COMMANDS, LIST_KEYS, MEMBERS, STATS, TAGS } from "./commands.ts";
import type { Connection } from "./connection.ts";
import { DEFAULT_EVENT_LIMIT, payloadRoom } from "./event_size.ts";
import type { SerfEvent } from "./events.ts";
import { type KeyAction, requireAll } from "./keys.ts";
import { Link } from "./link.ts";
import type { Member } from "./member.ts";
import type { AgentStats } from "./stats.ts";
import { WantedTags } from "./tags.ts";

/** Options of a {@link SerfAgent}. */
export interface SerfAgentOptions {
  /** The agent's `rpc_addr`: host:port or [IPv6]:port. */
  readonly address: string;
  /** The agent's `rpc_auth`, if it has one. */
  readonly authKey?: string;
  readonly log: Logger;
  /** The pause between two attempts to reconnect. It varies at random by up to a fifth. Default: 5 s. */
  readonly reconnectMs?: number;
  /** How long connecting and each answer may take before the agent counts as away. Default: 10 s. */
  readonly timeoutMs?: number;
  /** The interval at which the agent is checked. Default: 5 s. */
  readonly heartbeatMs?: number;
  /** The agent's `user_event_size_limit`. Default: 512 bytes. */
  readonly eventLimit?: number;
  /** Cancels {@link SerfAgent.open}. It has no effect afterwards. */
  readonly signal?: AbortSignal;
}

/**
 * How many user events can wait for the consumer. Others are dropped, as Serf itself does with events that it
 * cannot deliver.
 */
const MAX_WAITING_EVENTS = 8_192;
/** The limit for the bytes of their payloads. */
const MAX_WAITING_BYTES = 8 << 20;

/**
 * This host's Serf agent, accessed by its RPC (protocol.md §2; agents 0.8.2 to 0.10.2). Errors are
 * {@link VirtxError}s whose message begins with the failed action and ends with the reason: `unavailable`
 * (the agent is away; with `retryAfterS`), `timeout` (no answer; the command may still take effect), or
 * `refused` (with the agent's reason).
 */
export class SerfAgent implements AsyncDisposable {
  /**
   * The events in the agent's order, for a single consumer. The first connection is not reported. The agent
   * silently drops events if there are too many. So events are only hints, and {@link members} is the
   * reliable source for members.
   */
  readonly events = new Queue<SerfEvent>();
  readonly #log: Logger;
  readonly #eventLimit: number;
  readonly #link: Link;
  #tags = WantedTags.none;
  #dropped = 0;
  /** Bytes of the payloads that have arrived since the queue was last empty. */
  #waitingBytes = 0;

  private constructor(o: SerfAgentOptions) {
    const { log, reconnectMs = 5_000, timeoutMs = 10_000, heartbeatMs = 5_000 } = o;
    this.#log = log;
    this.#eventLimit = o.eventLimit ?? DEFAULT_EVENT_LIMIT;
    this.#link = new Link({
      address: parseAgentAddress(o.address),
      authKey: o.authKey,
      timeoutMs,
      reconnectMs,
      heartbeatMs,
      log: log.with({ agent: o.address }),
      restore: (connection) => this.#restoreTags(connection),
      emit: (event) => this.#onEvent(event),
    });
  }

  /**
   * Connects and subscribes to all events.
   *
   * @throws VirtxError `unavailable` with the reason and advice, `invalid` if the address is malformed, or
   *   the signal's reason if it aborts
   */
  static async open(options: SerfAgentOptions): Promise<SerfAgent> {
    const agent = new SerfAgent(options);
    try {
      await agent.#link.connect(options.signal);
      return agent;
    } catch (error) {
      await agent[Symbol.asyncDispose]();
      throw error instanceof VirtxError ? cannotOpen(options, error) : error;
    }
  }

  /** Whether the agent is connected, as far as is known. */
  get connected(): boolean {
    return this.#link.connected;
  }

  /** Returns all members that the agent knows, including those that failed or left recently. */
  members(): Promise<Member[]> {
    return this.#ask("list the members of the Serf cluster", (connection) => connection.call(MEMBERS));
  }

  stats(): Promise<AgentStats> {
    return this.#ask("get the Serf agent's metrics", (connection) => connection.call(STATS));
  }

  /** Returns the member that represents this agent. */
  async self(): Promise<Member> {
    const { name } = await this.stats();
    const self = (await this.members()).find((member) => member.name === name);
    if (self === undefined) {
      throw new VirtxError("internal", `The Serf agent does not know itself, "${name}"`);
    }
    return self;
  }

  /**
   * Sets and removes tags of the agent, and leaves others alone. The change is repeated whenever the agent
   * reconnects, because it may have lost its tags. This also applies if the agent is away now, but not if it
   * refuses the tags.
   */
  async setTags(tags: Readonly<Record<string, string>>, remove: readonly string[] = []): Promise<void> {
    const before = this.#tags, wanted = before.with(tags, remove);
    this.#tags = wanted;
    try {
      await this.#ask("set the Serf agent's tags", (connection) => callTags(connection, wanted));
    } catch (error) {
      const isRefused = error instanceof VirtxError && error.kind === "refused";
      if (isRefused && this.#tags === wanted) this.#tags = before;
      throw error;
    }
  }

  /**
   * Sends a user event to the whole cluster, including this host. Delivery is not guaranteed. Events with the
   * same name are not merged. Resolves when the agent has accepted the event.
   *
   * @throws VirtxError also `invalid` if it exceeds the agent's limit, see {@link payloadRoom}
   */
  async userEvent(name: string, payload: Uint8Array): Promise<void> {
    const what = `send the user event "${name}"`, limit = this.#eventLimit, room = payloadRoom(name, limit);
    if (payload.length > room) {
      const excess =
        `its payload is ${payload.length} bytes and may be ${room}, as agents take ${limit} in all`;
      throw new VirtxError("invalid", `Cannot ${what}: ${excess}`);
    }
    const event = { Name: name, Payload: payload, Coalesce: false };
    await this.#ask(what, (connection) => connection.call(EVENT, event));
  }

  /**
   * Returns the keys that any agent of the cluster has for gossip, in base64.
   *
   * This command and {@link changeKey} are answered when all agents have been asked, which takes up to 15 s
   * in a cluster of 1,000 hosts. Meanwhile this connection answers nothing else.
   */
  async keys(): Promise<readonly string[]> {
    const answers = await this.#ask("list Serf's keys", async (connection) => {
      const all = await connection.call(LIST_KEYS);
      requireAll(all);
      return all;
    });
    return [...answers.keys.keys()];
  }

  /**
   * Changes the keys of all agents that are alive.
   * @returns how many these are
   * @throws VirtxError also `unavailable` unless all of them have done it
   */
  async changeKey(action: KeyAction, key: string): Promise<number> {
    return await this.#ask(`${action} a Serf key`, async (connection) => {
      const answers = await connection.call(KEY_COMMANDS[action], { Key: key });
      requireAll(answers);
      return answers.done;
    });
  }

  /** Closes the connection. The agent continues to run and keeps its tags. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.events.close();
    await this.#link[Symbol.asyncDispose]();
  }

  async #ask<T>(what: string, task: (connection: Connection) => Promise<T>): Promise<T> {
    try {
      return await task(this.#link.require());
    } catch (error) {
      throw VirtxError.wrap(error, `Cannot ${what}`);
    }
  }

  async #restoreTags(connection: Connection): Promise<void> {
    if (!this.#tags.isEmpty) await callTags(connection, this.#tags);
  }

  #onEvent(event: SerfEvent): void {
    if (event.kind === "user") {
      if (this.events.size === 0) this.#waitingBytes = 0;
      this.#waitingBytes += event.payload.length;
      if (this.events.size >= MAX_WAITING_EVENTS || this.#waitingBytes > MAX_WAITING_BYTES) {
        if (this.#dropped++ % MAX_WAITING_EVENTS === 0) {
          this.#log.warn("user events are dropped: too many wait", { dropped: this.#dropped });
        }
        return;
      }
    }
    this.events.push(event);
  }
}

/** The agent's error if no other member has received the new tags in time (memberlist's UpdateNode). */
const SPREADING = "timeout waiting for update broadcast";

/**
 * Sets the tags. The agent stores them before it broadcasts them. If the broadcast takes too long, the next
 * exchange with another member delivers them, so that error is ignored.
 */
async function callTags(connection: Connection, { set, removed }: WantedTags): Promise<void> {
  try {
    await connection.call(TAGS, { Tags: set, DeleteTags: [...removed] });
  } catch (error) {
    if (!(error instanceof VirtxError && error.kind === "refused" && error.message.includes(SPREADING))) {
      throw error;
    }
  }
}

function cannotOpen({ address, authKey }: SerfAgentOptions, error: VirtxError): VirtxError {
  if (error.kind === "invalid") return VirtxError.wrap(error, "Cannot connect to the Serf agent");
  const advice = error.kind === "refused"
    ? authKey === undefined
      ? "it needs an authentication key"
      : "is the authentication key the agent's rpc_auth?"
    : "does the agent run, and is this its rpc_addr?";
  const message = `Cannot connect to the Serf agent at ${address}: ${error.message}; ${advice}`;
  return new VirtxError("unavailable", message, { cause: error, retryAfterS: 5 });
}
