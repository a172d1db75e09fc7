// SPDX-License-Identifier: GPL-2.0-or-later
import type { Clock } from "../../std/clock.ts";
import { logFailure } from "../../diagnostics/defect.ts";
import { VirtxError } from "../../model/error.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { CallbackSet, type EventSink } from "../bindings/callbacks.ts";
import { Connection } from "../bindings/connection.ts";
import { settlesWithin } from "../../std/timeout.ts";
import { libvirtAway } from "../bindings/error.ts";
import type { DomainEvent, HypervisorEvent } from "../bindings/events.ts";
import { driverType, libvirtVersion } from "../bindings/node.ts";
import type { Runtime } from "../bindings/runtime.ts";

/** The first pause before reconnecting is this many times shorter than the longest one. */
const FIRST_PAUSE_DIVISOR = 10;

/** Options of a {@link Link}. */
export interface LinkOptions {
  readonly runtime: Runtime;
  readonly uri: string;
  readonly reconnectMs: number;
  readonly log: Logger;
  readonly clock: Clock;
  /** Receives all events in order. It must not wait. */
  readonly emit: (event: HypervisorEvent) => void;
}

/** The libvirt daemon at the other end. */
export interface Peer {
  /** virConnectGetType: QEMU, TEST. */
  readonly driver: string;
  /** virConnectGetLibVersion: 9.0.0 is 9000000. */
  readonly version: number;
}

/** What exists while libvirt is connected. */
interface Session {
  readonly connection: Connection;
  readonly peer: Peer;
  readonly resources: AsyncDisposableStack;
}

/**
 * The connection that delivers events and shows whether libvirt is available. If it is lost, it emits
 * `disconnected` at once and tries to reconnect, with pauses that grow to `reconnectMs`. When all events are
 * subscribed to again, it emits `connected`. There are no events between these two.
 */
export class Link implements EventSink, AsyncDisposable {
  readonly #options: LinkOptions;
  readonly #callbacks: CallbackSet;
  readonly #ended = Promise.withResolvers<void>();
  #session: Session | undefined;
  #lost: VirtxError | undefined;
  #peer: Peer = { driver: "", version: 0 };
  #recovery: Promise<void> = Promise.resolve();

  constructor(options: LinkOptions) {
    this.#options = options;
    this.#callbacks = new CallbackSet(options.runtime, this, options.clock);
  }

  /** Connects for the first time. @throws VirtxError `unavailable` */
  async connect(): Promise<void> {
    this.#session = await this.#establish();
    this.#peer = this.#session.peer;
  }

  get connected(): boolean {
    return this.#session !== undefined;
  }

  /** The libvirt that answers, or answered last. */
  get peer(): Peer {
    return this.#peer;
  }

  /** Opens another connection to the same libvirt. @throws VirtxError `unavailable` */
  async open(): Promise<Connection> {
    this.require();
    return await Connection.open(this.#options.runtime, this.#options.uri);
  }

  /** Another reference to the link's own connection. @throws VirtxError `unavailable` */
  share(): Connection {
    return this.require().connection.share();
  }

  /** Returns the session. @throws VirtxError `unavailable` while libvirt is away */
  require(): Session {
    if (this.#session === undefined) throw this.#lost ?? libvirtAway("libvirt is not connected yet");
    return this.#session;
  }

  domainEvent(event: DomainEvent): void {
    this.#options.emit(event);
  }

  connectionLost(connection: Connection, reason: string): void {
    const session = this.#session;
    this.#lost = libvirtAway(`libvirt is unreachable: ${reason}`);
    connection.retire(this.#lost);
    if (connection !== session?.connection) return; // it was lost before it came into use
    this.#session = undefined;
    this.#options.log.warn("libvirt is unreachable", { uri: this.#options.uri, reason });
    this.#options.emit({ kind: "disconnected", reason });
    this.#recovery = this.#recover(session);
  }

  /** The pools must be closed before. */
  async [Symbol.asyncDispose](): Promise<void> {
    this.#ended.resolve();
    await this.#recovery;
    const session = this.#session;
    this.#session = undefined;
    await session?.resources.disposeAsync();
    await this.#options.runtime.loop.turn();
    this.#callbacks[Symbol.dispose]();
  }

  async #establish(): Promise<Session> {
    const { runtime, uri } = this.#options;
    await using resources = new AsyncDisposableStack();
    const connection = await Connection.open(runtime, uri);
    resources.use(connection);
    resources.use(await this.#callbacks.subscribe(connection));
    const peer = { driver: await driverType(connection), version: await libvirtVersion(connection) };
    connection.check();
    return { connection, peer, resources: resources.move() };
  }

  async #recover(lost: Session): Promise<void> {
    const { uri, reconnectMs, log, emit } = this.#options;
    try {
      await lost.resources.disposeAsync();
    } catch (error) { // whatever happens to the old connection, a new one is needed
      logFailure(log, "warn", "cannot close a connection to libvirt that was lost", error, { uri });
    }
    // A restart takes libvirtd less than a second, and a VM that is migrating may be paused until it is back.
    let pauseMs = reconnectMs / FIRST_PAUSE_DIVISOR;
    while (!await settlesWithin(pauseMs, this.#ended.promise)) {
      pauseMs = Math.min(2 * pauseMs, reconnectMs);
      try {
        const session = await this.#establish();
        this.#session = session;
        this.#peer = session.peer;
        log.info("libvirt is back", { uri, version: session.peer.version });
        emit({ kind: "connected" });
        return;
      } catch (error) {
        logFailure(log, "debug", "libvirt is still unreachable", error, { uri });
      }
    }
  }
}
