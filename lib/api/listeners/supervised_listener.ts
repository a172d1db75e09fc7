// SPDX-License-Identifier: GPL-2.0-or-later
import { logFailure } from "../../diagnostics/defect.ts";
import { errorMessage } from "../../model/error.ts";
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { inBackground } from "../../std/background.ts";
import { delay } from "../../std/delay.ts";
import { pauseFor } from "../../std/regularly.ts";
import { Pending } from "../../std/pending.ts";
import { settlesWithin } from "../../std/timeout.ts";
import { errnoCode } from "../../posix/errno.ts";

/** How soon a listener that ended is opened again: the first delay, and the longest. */
const FIRST_RETRY_MS = 100;
const LAST_RETRY_MS = 10_000;
/** How often a listener is probed, and how long it may take to answer. */
const PROBE_MS = 10_000;
const ANSWER_MS = 5_000;
/** That time is split over many timers, so a stall of this process uses up only one of them. */
const ANSWER_TURNS = 50;
/** A listener is opened again after this many failed probes. A single one may fail on a busy machine. */
const DEAF_AFTER = 2;

/** What is reported as the fault of a listener that works. */
const OUTDATED = "outdated";

const QUESTION = new TextEncoder().encode(
  "GET /healthz HTTP/1.1\r\nHost: localhost\r\nUser-Agent: virtxd\r\nConnection: close\r\n\r\n",
);

/** How a listener is opened. */
export interface ListenerPlan {
  /** Its name in the configuration and in messages: `127.0.0.1:8080`. */
  readonly name: string;
  /** Whether the host cannot do its work without it. */
  readonly blocking: boolean;
  /** @throws an error that says why it cannot be opened */
  open(): Promise<OpenListener>;
}

/** A server that accepts connections: one of Deno.serve, or another that can do the same. */
export interface OpenServer {
  /** Settles when it accepts no more connections, also if nobody has asked for that. */
  readonly finished: Promise<void>;
  /** Accepts no more connections. Resolves when the open ones have ended. */
  shutdown(): Promise<void>;
}

export interface OpenListener {
  /** The URL for clients: `http://127.0.0.1:8080`. */
  readonly address: string;
  readonly server: OpenServer;
  readonly probe: Deno.ConnectOptions | Deno.UnixConnectOptions;
  /** Whether hanging up counts as an answer to the probe, which is not TLS. */
  readonly mayHangUp?: boolean;
  /** Why clients can no longer reach it, or undefined if they can. */
  lost?(): string | undefined;
  /**
   * Whether a second listener can be opened at this address before this one is closed. New connections then
   * go to the second one.
   */
  readonly sharesAddress: boolean;
  /** Whether one that is opened now would be different, although this one works. */
  isOutdated?(): boolean;
  /**
   * Accepts no more connections, but keeps those that it has. Returns false if some wait to be accepted: the
   * system would reset them.
   */
  retire?(): boolean;
  /** Called when it is closed for good. */
  closed?(): void;
}

export interface SupervisorOptions {
  readonly health: Health;
  readonly log: Logger;
  /** Called before a listener that failed is opened again, since file descriptors may have run out. */
  readonly makeRoom: () => void;
  readonly probeMs?: number;
  readonly answerMs?: number;
}

/** A listener that is opened again if it ends, does not answer, or can no longer be reached. */
export class SupervisedListener {
  readonly #plan: ListenerPlan;
  readonly #o: SupervisorOptions;
  readonly #closing = new AbortController();
  /** Servers that were replaced although they worked. They may still have connections. */
  readonly #replaced: OpenServer[] = [];
  /** The last of them, while it still accepts connections that were under way to it. */
  #retiring: OpenListener | undefined;
  readonly #left = new Pending();
  readonly #supervising: Promise<void>;
  #current: OpenListener;

  private constructor(plan: ListenerPlan, current: OpenListener, options: SupervisorOptions) {
    this.#plan = plan;
    this.#current = current;
    this.#o = options;
    this.#supervising = this.#supervise();
  }

  /** @throws the error of the plan */
  static async open(plan: ListenerPlan, options: SupervisorOptions): Promise<SupervisedListener> {
    return new SupervisedListener(plan, await plan.open(), options);
  }

  get address(): string {
    return this.#current.address;
  }

  /** Accepts no more connections. Resolves when the last request is answered. */
  async drain(): Promise<void> {
    this.#closing.abort();
    await this.#supervising;
    for (const server of [...this.#replaced, this.#current.server]) this.#leave(server);
    await this.#left.settled();
    this.#current.closed?.();
  }

  async #supervise(): Promise<void> {
    const { signal } = this.#closing;
    while (!signal.aborted) {
      const reason = await this.#untilFault(this.#current);
      if (reason === undefined) return;
      if (reason === OUTDATED) await this.#renew();
      else await this.#reopen(reason);
    }
  }

  /** Resolves with the fault of the listener, or with undefined when it is closed. */
  async #untilFault(listener: OpenListener): Promise<string | undefined> {
    const { signal } = this.#closing;
    const { probeMs = PROBE_MS } = this.#o;
    let ended: string | undefined;
    const watching = new AbortController();
    const abort = () => watching.abort();
    signal.addEventListener("abort", abort);
    const end = (reason: string) => {
      ended = reason;
      watching.abort();
    };
    listener.server.finished.then(
      () => end("it ended without a reason"),
      (error: unknown) => end(errorMessage(error)),
    );
    try {
      let waitedMs = 0;
      for (let silent = 0;;) {
        await delay(probeMs, watching.signal).catch(() => {}); // closed
        if (signal.aborted) return undefined;
        if (ended !== undefined) return ended;
        const lost = listener.lost?.();
        if (lost !== undefined) return lost;
        waitedMs += probeMs;
        if (silent > 0 || waitedMs >= pauseFor(probeMs)) {
          waitedMs = 0;
          silent = await this.#answers(listener) ? 0 : silent + 1;
        }
        if (silent >= DEAF_AFTER) return "it does not answer any more";
        if (this.#retiring?.retire?.() !== false) this.#retiring = undefined;
        if (this.#retiring === undefined && listener.isOutdated?.()) return OUTDATED;
      }
    } finally {
      signal.removeEventListener("abort", abort);
    }
  }

  /**
   * Replaces a listener that works, for example because of a new certificate. If that fails, the old one
   * stays, and the next check tries again. Open connections are kept, even idle ones: a request that a client
   * is just sending would be lost.
   */
  async #renew(): Promise<void> {
    const { name } = this.#plan;
    const old = this.#current;
    try {
      this.#current = await this.#plan.open();
    } catch (error) {
      logFailure(this.#o.log, "warn", "listener cannot be renewed", error, { listener: name });
      return;
    }
    this.#replaced.push(old.server);
    this.#retiring = old; // until the next check, handshakes that have begun with it are complete
    this.#o.log.info("listener has a new certificate", { listener: name });
  }

  async #reopen(reason: string): Promise<void> {
    const { name, blocking } = this.#plan;
    const { health, log, makeRoom } = this.#o;
    const { signal } = this.#closing;
    const cause = `listener ${name}`;
    log.error("listener failed, and is opened again", { listener: name, reason });
    health.report(cause, {
      code: "listener_failed",
      reason: `nobody can connect to ${name}: ${reason}`,
      blocking,
    });
    makeRoom();
    const old = this.#current;
    if (!old.sharesAddress) this.#leave(old.server);
    for (let waitMs = FIRST_RETRY_MS;; waitMs = Math.min(2 * waitMs, LAST_RETRY_MS)) {
      await delay(waitMs, signal).catch(() => {}); // closed
      if (signal.aborted) return;
      try {
        this.#current = await this.#plan.open();
        break;
      } catch (error) {
        const why = errorMessage(error);
        if (errnoCode(error) === undefined) {
          logFailure(log, "debug", "listener cannot be opened again", error, { listener: name });
        }
        health.report(cause, {
          code: "listener_failed",
          reason: `nobody can connect to ${name}: ${why}`,
          blocking,
        });
        makeRoom();
      }
    }
    if (old.sharesAddress) this.#leave(old.server);
    health.clear(cause);
    log.info("listener is open again", { listener: name });
  }

  /** Closes a server: idle connections at once, and the others after their requests. */
  #leave(server: OpenServer): void {
    inBackground(this.#left.add(server.shutdown().catch(() => {}))); // it may have failed already
  }

  async #answers({ probe, mayHangUp = false }: OpenListener): Promise<boolean> {
    let connection: Deno.Conn | undefined;
    const ask = async () => {
      connection = "path" in probe ? await Deno.connect(probe) : await Deno.connect(probe);
      await connection.write(QUESTION);
      return await connection.read(new Uint8Array(1)) !== null || mayHangUp;
    };
    try {
      const asking = ask();
      for (let turn = 0; turn < ANSWER_TURNS; turn++) {
        if (await settlesWithin((this.#o.answerMs ?? ANSWER_MS) / ANSWER_TURNS, asking)) return await asking;
      }
      return false;
    } catch (error) {
      // Without free descriptors no probe can be sent either.
      return ["EMFILE", "ENFILE"].includes(errnoCode(error) ?? "");
    } finally {
      connection?.close();
    }
  }
}
