// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../model/error.ts";
import { KeyedMutex, Mutex } from "../std/mutex.ts";
import { Semaphore } from "../std/semaphore.ts";
import type { Connection } from "./bindings/connection.ts";
import { Console, type ConsoleEnd } from "./console.ts";
import { ConsoleFlag, ErrorCode } from "./bindings/constants.ts";
import { delay } from "../std/delay.ts";
import { Pending } from "../std/pending.ts";
import { settlesWithin } from "../std/timeout.ts";
import { withDomain } from "./bindings/domain.ts";
import type { Runtime } from "./bindings/runtime.ts";
import { Stream, StreamEvents } from "./bindings/stream.ts";

/** How many consoles can be open at a time. Each has its own connection to libvirtd. */
const CONSOLES_MAX = 64;
/** How many calls for consoles can run at a time. Each occupies one of Deno's few blocking threads. */
const CALLS_MAX = 2;
/**
 * After a console is released, libvirt may take a moment to notice. How often and how long to wait for that.
 */
const RETRIES = 10, RETRY_MS = 50;
/** The pause between two consoles that are taken over by force. */
const FORCE_PAUSE_MS = 1_000;

/** Options of a {@link Consoles}. */
export interface ConsolesOptions {
  readonly runtime: Runtime;
  readonly open: () => Promise<Connection>;
  /** How long opening a console may take. */
  readonly timeoutMs: number;
}

/**
 * The open consoles. Each has its own connection, because a guest that does not read its input blocks
 * everything else on the same connection.
 *
 * A domain's consoles are opened one after the other. If virtxd has the console open, it is released, and
 * libvirt has acknowledged that, before it is opened again. VIR_DOMAIN_CONSOLE_FORCE is only used for
 * consoles of other programs: it ends the other stream while that may be in use, which crashes libvirt 9.0 if
 * it is repeated often.
 */
export class Consoles implements AsyncDisposable {
  readonly #o: ConsolesOptions;
  readonly #events = new StreamEvents();
  readonly #open = new Set<Console>();
  /** By domain, until they are released. */
  readonly #ours = new Map<string, Console>();
  readonly #turns = new KeyedMutex();
  readonly #calls = new Semaphore(CALLS_MAX);
  readonly #forcing = new Mutex();
  #forcedAt = -FORCE_PAUSE_MS;
  readonly #unfinished = new Pending();

  constructor(options: ConsolesOptions) {
    this.#o = options;
  }

  /**
   * Opens the first console of a domain.
   *
   * @param force takes the console over from its current user
   * @throws VirtxError `conflict` if the domain does not run or the console is taken, `unavailable` if too
   *   many are open, `timeout`
   */
  async open(uuid: string, { force }: { readonly force: boolean }): Promise<Console> {
    if (this.#open.size + this.#unfinished.size >= CONSOLES_MAX) {
      throw new VirtxError("overloaded", `${CONSOLES_MAX} consoles are already open on this host`, {
        retryAfterS: 10,
      });
    }
    const { timeoutMs } = this.#o;
    const expired = new VirtxError("timeout", `libvirt did not answer for ${timeoutMs / 1000} s`);
    const giveUp = new AbortController();
    const { signal } = giveUp;
    const opening = this.#unfinished.add(
      this.#turns.run(uuid, () => this.#take(uuid, { force, signal }), { signal }),
    );
    if (await settlesWithin(timeoutMs, opening)) return await opening;
    giveUp.abort(expired);
    opening.then((late) => late[Symbol.asyncDispose](), () => {});
    throw expired;
  }

  /** Ends all consoles. */
  end(end: ConsoleEnd): void {
    for (const each of this.#open) each.end(end);
  }

  /** Ends all consoles, and waits until they are released. */
  async [Symbol.asyncDispose](): Promise<void> {
    while (this.#open.size + this.#unfinished.size > 0) {
      this.end({ kind: "closed", reason: "virtxd is stopping" });
      await this.#unfinished.settled();
    }
    await this.#o.runtime.loop.turn();
    this.#events[Symbol.dispose]();
  }

  /** Opens a domain's console. The caller has the domain's turn. */
  async #take(
    uuid: string,
    { force, signal }: { readonly force: boolean; readonly signal: AbortSignal },
  ): Promise<Console> {
    const ours = this.#ours.get(uuid);
    if (force) ours?.end({ kind: "taken", reason: "another user has taken it" });
    const wasOurs = ours?.released !== undefined;
    await ours?.released;
    for (let retries = wasOurs ? RETRIES : 0;; retries--) {
      signal.throwIfAborted();
      try {
        return await this.#connect(uuid, ConsoleFlag.safe);
      } catch (error) {
        if (!isTaken(error) || (retries === 0 && !force)) throw error;
        if (retries === 0) return await this.#takeFromOthers(uuid, signal);
      }
      await delay(RETRY_MS, signal);
    }
  }

  async #takeFromOthers(uuid: string, signal: AbortSignal): Promise<Console> {
    using _turn = await this.#forcing.lock({ signal });
    await delay(Math.max(0, this.#forcedAt + FORCE_PAUSE_MS - performance.now()), signal);
    this.#forcedAt = performance.now();
    return await this.#connect(uuid, ConsoleFlag.safe | ConsoleFlag.force);
  }

  async #connect(uuid: string, flags: number): Promise<Console> {
    const { runtime, open } = this.#o;
    const { connection, stream, held } = await this.#calls.run(async () => {
      await using undo = new AsyncDisposableStack();
      const connection = undo.use(await open());
      const stream = undo.use(await Stream.create(connection, { loop: runtime.loop, events: this.#events }));
      await withDomain(connection, uuid, (domain) => domain.openConsole(stream.pointer, flags)).catch(refuse);
      return { connection, stream, held: undo.move() };
    });
    const made = new Console(stream, {
      calls: this.#calls,
      release: () => {
        this.#open.delete(made);
        return this.#unfinished.add(
          this.#calls.run(() => held.disposeAsync()).finally(() => {
            if (this.#ours.get(uuid) === made) this.#ours.delete(uuid);
          }),
        );
      },
    });
    this.#open.add(made);
    this.#ours.set(uuid, made);
    try {
      connection.check();
      await made.start();
      return made;
    } catch (error) {
      await made[Symbol.asyncDispose]();
      throw error;
    }
  }
}

function isTaken(error: unknown): boolean {
  return error instanceof VirtxError && error.libvirt?.code === ErrorCode.operationFailed;
}

/**
 * Reports a conflict. libvirt has one code for a console that another session or program has locked, and one
 * for a guest that is off.
 */
function refuse(error: unknown): never {
  const code = error instanceof VirtxError ? error.libvirt?.code : undefined;
  if (code !== ErrorCode.operationFailed && code !== ErrorCode.operationInvalid) throw error;
  const { message, libvirt } = error as VirtxError;
  throw new VirtxError("conflict", message, { cause: error, ...(libvirt && { libvirt }) });
}
