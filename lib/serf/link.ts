// SPDX-License-Identifier: GPL-2.0-or-later
import { delay } from "../std/delay.ts";
import { regularly } from "../std/regularly.ts";
import { logFailure } from "../diagnostics/defect.ts";
import { VirtxError } from "../model/error.ts";
import type { Logger } from "../diagnostics/log.ts";
import type { SocketAddress } from "../std/address.ts";
import { AUTH, HANDSHAKE, STATS } from "./commands.ts";
import { Connection } from "./connection.ts";
import type { SerfEvent } from "./events.ts";

/** Options of a {@link Link}. */
export interface LinkOptions {
  readonly address: SocketAddress;
  readonly authKey: string | undefined;
  readonly timeoutMs: number;
  /** The pause between attempts. It varies at random by up to a fifth. */
  readonly reconnectMs: number;
  /** The interval at which the agent is checked. */
  readonly heartbeatMs: number;
  readonly log: Logger;
  /** Configures an agent after connecting, because it may be a new one. */
  readonly restore: (connection: Connection) => Promise<void>;
  /** Receives all events in order. It must neither wait nor throw. */
  readonly emit: (event: SerfEvent) => void;
}

/**
 * The connection to the agent. If it is lost, it emits `disconnected` at once and tries to reconnect every
 * `reconnectMs`. When the agent has our tags and streams events again, it emits `connected`, before the first
 * event. There are no events between these two.
 */
export class Link implements AsyncDisposable {
  readonly #options: LinkOptions;
  readonly #closing = new AbortController();
  #connection: Connection | undefined;
  #lost = new VirtxError("unavailable", "the Serf agent is not connected yet", { retryAfterS: 5 });
  #following: Promise<void> = Promise.resolve();

  constructor(options: LinkOptions) {
    this.#options = options;
  }

  get connected(): boolean {
    return this.#connection !== undefined;
  }

  /**
   * Connects for the first time.
   * @throws VirtxError `unavailable`, or the signal's reason if it aborts first
   */
  async connect(signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted();
    const stop = () => this.#closing.abort();
    signal?.addEventListener("abort", stop);
    try {
      this.#serve(await this.#establish());
    } catch (error) {
      signal?.throwIfAborted();
      throw error;
    } finally {
      signal?.removeEventListener("abort", stop);
    }
  }

  /** Returns the connection. @throws VirtxError `unavailable` while the agent is away */
  require(): Connection {
    if (this.#connection === undefined) throw this.#lost;
    return this.#connection;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#closing.abort();
    await this.#following;
  }

  async #establish(): Promise<Connection> {
    const { address, authKey, timeoutMs, restore } = this.#options;
    await using resources = new AsyncDisposableStack();
    const connection = await Connection.open({ address, timeoutMs, signal: this.#closing.signal });
    resources.use(connection);
    await greet(connection, authKey);
    await restore(connection);
    await connection.subscribe();
    resources.move();
    return connection;
  }

  #serve(connection: Connection): void {
    this.#connection = connection;
    connection.flow(this.#options.emit);
    this.#following = this.#follow(connection);
  }

  /** Reconnects whenever the connection is lost, until the link is closed. */
  async #follow(first: Connection): Promise<void> {
    const { signal } = this.#closing;
    for (let connection: Connection | undefined = first; connection !== undefined;) {
      const heart = regularly(this.#options.heartbeatMs, () => {
        connection?.call(STATS).catch(() => {}); // if the agent does not answer, this ends the connection
      });
      const { message: reason } = await connection.ended;
      heart[Symbol.dispose]();
      this.#connection = undefined;
      await connection[Symbol.asyncDispose]();
      if (signal.aborted) return;
      this.#announceLoss(reason);
      connection = await this.#reestablish();
    }
  }

  #announceLoss(reason: string): void {
    const { log, emit } = this.#options;
    this.#lost = new VirtxError("unavailable", `the Serf agent is unreachable: ${reason}`, {
      retryAfterS: 5,
    });
    log.warn("the Serf agent is unreachable", { reason });
    emit({ kind: "disconnected", reason });
  }

  async #reestablish(): Promise<Connection | undefined> {
    const { reconnectMs, log, emit } = this.#options;
    const { signal } = this.#closing;
    for (;;) {
      try {
        await delay(reconnectMs * (0.8 + 0.4 * Math.random()), signal);
        const connection = await this.#establish();
        log.info("the Serf agent is back");
        this.#connection = connection;
        emit({ kind: "connected" });
        connection.flow(emit);
        return connection;
      } catch (error) {
        if (signal.aborted) return undefined;
        logFailure(log, "debug", "the Serf agent is still unreachable", error);
      }
    }
  }
}

/**
 * Sends handshake and authentication. The command that follows has no body, so that a refusal cannot be
 * misunderstood.
 */
async function greet(connection: Connection, authKey: string | undefined): Promise<void> {
  await connection.call(HANDSHAKE, { Version: 1 });
  if (authKey !== undefined) await connection.call(AUTH, { AuthKey: authKey });
  await connection.call(STATS);
}
