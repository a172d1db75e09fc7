// SPDX-License-Identifier: GPL-2.0-or-later
import type { Health } from "../../diagnostics/health.ts";
import type { Logger } from "../../diagnostics/log.ts";
import { networkOf, type SocketName } from "../../posix/socket_addresses.ts";
import type { Sockets } from "../../posix/sockets.ts";
import { regularly } from "../../std/regularly.ts";
import type { RequestsOfConnection } from "../pipeline/exchange.ts";

/** Limits for connections. */
export interface ConnectionLimits {
  /** For all listeners together. */
  readonly total: number;
  /** For one IPv4 address, one /64 of IPv6 addresses, or one user of the unix socket. */
  readonly perClient: number;
  /** Until the first request arrives. */
  readonly headerMs: number;
  /** From an answer to the next request. Longer than virtxd's own clients keep connections. */
  readonly idleMs: number;
  /** How long a client may read nothing of an answer. */
  readonly stallMs: number;
  /** How often connections are checked. */
  readonly passMs: number;
}

/**
 * A connection takes at least 34 KB of memory, and 400 KB while a body arrives. So there is a limit even if
 * there are enough descriptors.
 */
const TOTAL_MAX = 2_048;
const PER_CLIENT_MAX = 512;
/** Consoles end themselves after 30 s, with a reason, before this limit would end them. */
const TIMES = { headerMs: 10_000, idleMs: 75_000, stallMs: 60_000, passMs: 1_000 };
/** No client needs to send more than this over a unix socket between two passes, in bytes. */
const UNIX_FLOOD = 32 * 1024 * 1024;
/** How long the result of a check is used for questions about arrived data. */
const UNIX_LOOK_MS = 50;
/** How long the number must be below the limit before that is logged. */
const CALM_MS = 5_000;
/** How soon the next check follows if there were too many connections. */
const HURRY_MS = 100;
/** How many checks in a row may be left out while nothing happens. */
const SKIPS_MAX = 4;

/** Limits for a process with this many file descriptors. libvirt, files and other hosts need some as well. */
export function limitsFor(descriptors: number): ConnectionLimits {
  const total = Math.min(TOTAL_MAX, Math.max(8, Math.floor(descriptors / 4)));
  return { total, perClient: Math.min(PER_CLIENT_MAX, Math.max(4, Math.floor(total / 2))), ...TIMES };
}

/** What is known of a connection. */
class Watched {
  /** The network or user that it is counted for. */
  network = "";
  fd = -1;
  peer: SocketName | undefined;
  /** The last pass that found it. */
  seen = 0;
  /** When its last request arrived or was answered, or undefined before the first. */
  askedMs: number | undefined;
  /** The number of requests. For a unix socket, how often data arrived. */
  asked = 0;
  /** The number of requests that are being answered. */
  open = 0;
  /** When it is closed in any case. */
  endMs = Infinity;
  /** One for each open stream. It is closed as soon as one of these does not hold. */
  readonly conditions = new Set<() => boolean>();
  /** A number that changes while the client reads. */
  taken = 0;
  progressMs: number;

  constructor(readonly firstMs: number) {
    this.progressMs = firstMs;
  }

  get isBusy(): boolean {
    return this.open > 0;
  }

  /** Whether it only waits for a further request. */
  get isIdle(): boolean {
    return !this.isBusy && this.askedMs !== undefined && this.endMs === Infinity;
  }
}

/** The time between two passes, with the requests that arrived in it and are still being answered. */
class Interval {
  begun = 0;
  /** The bytes that uploads have taken from the unix socket. */
  streamed = 0;
  open = 0;
}

/** How long a client has to read the answer before its connection is closed. */
const LAST_WORDS_MS = 2_000;

/** A TCP connection, which is told of its requests. */
class WatchedTcp extends Watched implements RequestsOfConnection {
  constructor(readonly keeper: ConnectionKeeper, readonly address: string, readonly port: number) {
    super(keeper.nowMs);
  }

  busyUntil(ended: Promise<unknown>): void {
    this.keeper.stir();
    this.open++;
    const end = () => {
      this.open--;
      if (this.open === 0) this.conditions.clear();
      this.askedMs = this.keeper.nowMs;
    };
    ended.then(end, end);
  }

  hangUpSoon(): void {
    // Only HTTP/2 has several requests at a time on a connection, and it can end each of them by itself.
    if (this.open > 1) return;
    this.keeper.stir();
    this.endMs = this.keeper.nowMs + this.keeper.limits.passMs + LAST_WORDS_MS;
  }

  hangUp(): void {
    this.#find();
    if (this.peer !== undefined) this.keeper.sockets.hangUp(this.fd, this.peer);
  }

  hangUpUnless(holds: () => boolean): Disposable {
    this.conditions.add(holds);
    return { [Symbol.dispose]: () => void this.conditions.delete(holds) };
  }

  receivedBytes(): number | undefined {
    this.#find();
    return this.fd < 0 ? undefined : this.keeper.sockets.receivedOnTcp(this.fd);
  }

  hasClientGone(): boolean {
    this.#find();
    return this.fd >= 0 && this.keeper.sockets.hasEndedOnTcp(this.fd);
  }

  #find(): void {
    if (this.fd < 0) this.keeper.pass();
  }
}

/** The TCP connections of a listener. */
export class TcpConnections {
  readonly #keeper: ConnectionKeeper;
  /** By the client's port, which is nearly always unique and much faster to look up than a text. */
  readonly #byPort = new Map<number, WatchedTcp>();
  /** Connections whose port is or was also used by another client, by port and address. */
  readonly #others = new Map<string, WatchedTcp>();

  constructor(keeper: ConnectionKeeper) {
    this.#keeper = keeper;
  }

  get size(): number {
    return this.#byPort.size + this.#others.size;
  }

  *all(): Iterable<WatchedTcp> {
    yield* this.#byPort.values();
    yield* this.#others.values();
  }

  /** Records a request from this address. */
  asked(address: string, port: number): RequestsOfConnection {
    const watched = this.find(address, port);
    this.#keeper.stir();
    watched.askedMs = this.#keeper.nowMs;
    watched.asked++;
    watched.endMs = Infinity; // the request before it has ended after all
    return watched;
  }

  /** Returns the connection from this address, which may be new. */
  find(address: string, port: number): WatchedTcp {
    const known = this.#byPort.get(port);
    if (known?.address === address) return known;
    const key = `${port} ${address}`;
    const other = this.#others.get(key); // even if #byPort has no connection with this port any more
    if (other) return other;
    const watched = new WatchedTcp(this.#keeper, address, port);
    watched.seen = this.#keeper.passes + 1; // kept at least until the next pass
    if (known) this.#others.set(key, watched);
    else this.#byPort.set(port, watched);
    return watched;
  }

  /** Removes connections that the pass did not find. */
  forget(pass: number): void {
    for (const [port, { seen }] of this.#byPort) if (seen < pass) this.#byPort.delete(port);
    for (const [key, { seen }] of this.#others) if (seen < pass) this.#others.delete(key);
  }
}

/** A connection of a unix socket. It is not known which requests arrive on it. */
class WatchedUnix extends Watched {
  /**
   * The intervals in which data arrived on it and a request began that is still being answered. The request
   * may be its own.
   */
  readonly intervals = new Set<Interval>();
  /**
   * Whether the last pass found it new, or with new data. The runtime reads a request some time before it
   * calls the handler, so that request may only begin after the pass.
   */
  wasActive = false;

  override get isBusy(): boolean {
    for (const interval of this.intervals) if (interval.open === 0) this.intervals.delete(interval);
    return this.intervals.size > 0;
  }
}

/**
 * Closes useless connections, since Deno.serve has neither limits nor timeouts. From time to time it checks
 * all sockets of the process. It closes connections without a request, idle ones, and those whose clients do
 * not read their answers. If there are too many, it closes those without a request first, then the least
 * used.
 */
export class ConnectionKeeper implements Disposable {
  readonly limits: ConnectionLimits;
  readonly #sockets: Sockets;
  readonly #health: Health;
  readonly #log: Logger;
  /** By the listener's port. */
  readonly #tcp = new Map<number, TcpConnections>();
  /** By the socket's path, then by file descriptor. */
  readonly #unix = new Map<string, Map<number, WatchedUnix>>();
  #interval = new Interval();
  #now = 0;
  #passedMs = performance.now();
  #passes = 0;
  /** How many were closed recently because of the limits, and when the last of them. */
  #closed = 0;
  #crowdedMs = 0;
  readonly #passing: Disposable;
  /** For the pass that follows soon if there were too many. */
  #hurry: ReturnType<typeof setTimeout> | undefined;
  /** The next descriptor at the last pass. Undefined unless all connections have been idle since then. */
  #calmAt: number | undefined;
  #skips = 0;

  constructor(
    o: {
      readonly sockets: Sockets;
      readonly limits: ConnectionLimits;
      readonly health: Health;
      readonly log: Logger;
    },
  ) {
    this.#sockets = o.sockets;
    this.#health = o.health;
    this.limits = o.limits;
    this.#log = o.log;
    this.#passing = regularly(o.limits.passMs, () => this.#passOn());
  }

  [Symbol.dispose](): void {
    this.#passing[Symbol.dispose]();
    clearTimeout(this.#hurry);
  }

  /** Supervises the connections of a port. */
  watchPort(port: number): TcpConnections {
    const connections = this.#tcp.get(port) ?? new TcpConnections(this);
    this.#tcp.set(port, connections);
    return connections;
  }

  /**
   * Supervises the connections of a unix socket.
   * @param path that it was bound to
   */
  watchPath(path: string): void {
    this.#unix.set(path, this.#unix.get(path) ?? new Map());
  }

  /** The number of connections at the last pass. */
  get count(): number {
    let count = 0;
    for (const listener of [...this.#tcp.values(), ...this.#unix.values()]) count += listener.size;
    return count;
  }

  /** Unlike {@link count}, it checks first, since passes are rare while the host rests. */
  hasConnections(): boolean {
    this.#passOn();
    return this.count > 0;
  }

  /** Records a request on a unix socket. */
  askedOnUnix(): RequestsOfConnection {
    this.stir();
    this.#interval.begun++;
    return new UnixRequest(this, this.#interval);
  }

  /** Whether the clients have closed all unix connections on which a request of this interval may be. */
  haveClientsGone(interval: Interval): boolean {
    const candidates = [...this.#unix.values()].flatMap((listener) => [...listener.values()])
      .filter(({ intervals }) => intervals.has(interval));
    return candidates.length > 0 && candidates.every(({ fd }) => this.#sockets.hasEndedOnUnix(fd));
  }

  streamedOnUnix(bytes: number): void {
    this.#interval.streamed += bytes;
  }

  /** Has the next pass take place, because something has happened on a connection. */
  stir(): void {
    this.#calmAt = undefined;
  }

  get sockets(): Sockets {
    return this.#sockets;
  }

  /**
   * The time of the last pass, on a clock that stops while the process is stopped. That time does not count
   * as silence of the clients: their requests may have arrived meanwhile.
   */
  get nowMs(): number {
    return this.#now;
  }

  /** How long ago the last pass was. */
  get sincePassMs(): number {
    return performance.now() - this.#passedMs;
  }

  get passes(): number {
    return this.#passes;
  }

  /** Checks all connections and closes some. Returns how many are above the limit. */
  pass(): number {
    this.#advance();
    this.#skips = 0;
    this.#passes++;
    this.#find();
    this.#forgetClosed();
    const clients = new Map<string, Watched[]>();
    for (const watched of this.#all()) {
      const reason = this.#fault(watched);
      if (reason !== undefined) {
        this.#end(watched, reason);
        continue;
      }
      const all = clients.get(watched.network);
      if (all) all.push(watched);
      else clients.set(watched.network, [watched]);
    }
    this.#interval = new Interval();
    const tooMany = this.#thinOut(clients);
    const isCalm = this.#closed === 0 && [...this.#all()].every(({ isIdle }) => isIdle);
    this.#calmAt = isCalm ? this.#sockets.nextDescriptor() : undefined;
    return tooMany;
  }

  #advance(): void {
    this.#now += Math.min(this.sincePassMs, 2 * this.limits.passMs);
    this.#passedMs = performance.now();
  }

  /** A pass asks the kernel about each descriptor. Few are needed while no request or connection arrives. */
  #passOn(): void {
    clearTimeout(this.#hurry);
    const isCalm = (this.#calmAt ?? -1) >= 0 && this.#calmAt === this.#sockets.nextDescriptor();
    if (isCalm && this.#skips++ < SKIPS_MAX) return this.#advance();
    const tooMany = this.pass();
    if (tooMany > 0 && HURRY_MS < this.limits.passMs) {
      this.#hurry = setTimeout(() => this.#passOn(), HURRY_MS);
    }
  }

  *#all(): Iterable<Watched> {
    for (const listener of this.#tcp.values()) yield* listener.all();
    for (const listener of this.#unix.values()) yield* listener.values();
  }

  #find(): void {
    for (const fd of this.#sockets.descriptors()) {
      const peer = this.#sockets.peer(fd);
      const local = peer && this.#sockets.local(fd);
      if (peer === undefined || local === undefined) continue;
      const tcp = this.#tcp.get(local.port);
      const unix = this.#unix.get(local.address);
      if (local.port !== 0 && tcp) this.#seeTcp(tcp, fd, peer);
      else if (local.port === 0 && unix) this.#seeUnix(unix, fd, peer);
    }
  }

  #seeTcp(listener: TcpConnections, fd: number, peer: SocketName): void {
    const watched = listener.find(peer.address, peer.port);
    if (watched.network === "") watched.network = networkOf(peer.address);
    watched.fd = fd;
    watched.peer = peer;
    watched.seen = this.#passes;
  }

  #seeUnix(listener: Map<number, WatchedUnix>, fd: number, peer: SocketName): void {
    let watched = listener.get(fd);
    const received = this.#sockets.receivedOnUnix(fd);
    // Descriptors are reused. One without a mark belongs to a new connection.
    if (watched === undefined || received === undefined) {
      watched = new WatchedUnix(this.#now);
      watched.network = `user ${this.#sockets.user(fd) ?? "unknown"}`;
      listener.set(fd, watched);
    }
    watched.fd = fd;
    watched.peer = peer;
    watched.seen = this.#passes;
    if ((received ?? 0) > UNIX_FLOOD + this.#interval.streamed) watched.endMs = this.#now;
    const isBusy = watched.isBusy;
    if (received === undefined ? this.#interval.begun > 0 : received > 0) {
      watched.askedMs = this.#now;
      watched.asked++;
      if (this.#interval.open > 0) watched.intervals.add(this.#interval);
    } else if (watched.wasActive && this.#interval.begun > 0) {
      watched.askedMs ??= this.#now;
      if (this.#interval.open > 0) watched.intervals.add(this.#interval);
    }
    watched.wasActive = received !== 0;
    if (isBusy && watched.askedMs !== undefined) watched.askedMs = this.#now;
  }

  #forgetClosed(): void {
    for (const listener of this.#tcp.values()) listener.forget(this.#passes);
    for (const listener of this.#unix.values()) {
      for (const [fd, { seen }] of listener) if (seen < this.#passes) listener.delete(fd);
    }
  }

  /** Why a connection has to be closed, or undefined if it can stay. */
  #fault(watched: Watched): string | undefined {
    const { headerMs, idleMs, stallMs } = this.limits;
    const now = this.#now;
    if (now >= watched.endMs) return "its request was given up";
    if (watched.conditions.values().some((holds) => !holds())) return "its user has lost the right to it";
    if (watched.isBusy) {
      const unsent = watched.fd < 0 ? 0 : this.#sockets.unsent(watched.fd);
      // For a unix socket only the amount of unsent data is known. It changes while the client reads.
      const taken = this.#sockets.takenOnTcp(watched.fd) ?? unsent;
      if (unsent === 0 || taken !== watched.taken) watched.progressMs = now;
      watched.taken = taken;
      return now - watched.progressMs > stallMs ? "its client does not take the answer" : undefined;
    }
    watched.progressMs = now;
    if (watched.askedMs === undefined) {
      return now - watched.firstMs > headerMs ? "no request came" : undefined;
    }
    return now - watched.askedMs > idleMs ? "no further request came" : undefined;
  }

  #thinOut(clients: Map<string, Watched[]>): number {
    const { perClient, total } = this.limits;
    let tooMany = 0;
    const left: Watched[] = [];
    for (const [network, all] of clients) {
      const surplus = all.length - perClient;
      if (surplus <= 0) left.push(...all);
      else {
        const sorted = all.toSorted(byUse);
        for (const watched of sorted.splice(0, surplus)) this.#end(watched, `too many of ${network}`);
        left.push(...sorted);
        tooMany += surplus;
      }
    }
    if (left.length > total) {
      tooMany += left.length - total;
      for (const watched of left.toSorted(byUse).slice(0, left.length - total)) {
        this.#end(watched, "too many connections");
      }
    }
    this.#tell(tooMany);
    return tooMany;
  }

  /** Logs when there begin to be too many connections, and when there no longer are. */
  #tell(tooMany: number): void {
    if (tooMany > 0) {
      this.#closed += tooMany;
      this.#crowdedMs = this.#now;
      const { total, perClient } = this.limits;
      const bounds = `there may be ${total}, and ${perClient} of one address`;
      const reason = `too many connections (${bounds}): ${this.#closed} were closed`;
      if (this.#health.report("connections", { code: "connections_exhausted", reason })) {
        this.#log.warn("too many connections: some are closed", { total, perClient });
      }
    } else if (this.#closed > 0 && this.#now - this.#crowdedMs > CALM_MS) {
      this.#health.clear("connections");
      this.#log.info("there are no more connections than there may be", { closed: this.#closed });
      this.#closed = 0;
    }
  }

  #end(watched: Watched, reason: string): void {
    if (watched.fd < 0 || watched.peer === undefined) return;
    this.#log.debug("connection closed", { client: watched.network, reason });
    this.#sockets.hangUp(watched.fd, watched.peer);
  }
}

/**
 * The order in which connections are closed: first those without a request, oldest first; then idle ones,
 * least used and longest idle first; then busy ones, newest first. So good clients stay connected.
 */
function byUse(a: Watched, b: Watched): number {
  const classOf = (watched: Watched) => watched.isBusy ? 2 : watched.askedMs === undefined ? 0 : 1;
  const difference = classOf(a) - classOf(b);
  if (difference !== 0) return difference;
  if (a.isBusy) return b.firstMs - a.firstMs;
  if (a.asked !== b.asked) return a.asked - b.asked;
  return (a.askedMs ?? a.firstMs) - (b.askedMs ?? b.firstMs);
}

class UnixRequest implements RequestsOfConnection {
  readonly #keeper: ConnectionKeeper;
  readonly #interval: Interval;

  constructor(keeper: ConnectionKeeper, interval: Interval) {
    this.#keeper = keeper;
    this.#interval = interval;
  }

  busyUntil(ended: Promise<unknown>): void {
    this.#interval.open++;
    const end = () => void this.#interval.open--;
    ended.then(end, end);
  }

  hangUpSoon(): void {
    // The request's connection is unknown. It is closed when it has been idle for too long.
  }

  hangUp(): void {
    // its connection is unknown
  }

  hangUpUnless(): Disposable {
    return new DisposableStack(); // users of the socket need no credentials that could become invalid
  }

  /** Its connection is unknown, so others that were used within the same second have to end as well. */
  hasClientGone(): boolean {
    return this.#keeper.haveClientsGone(this.#interval);
  }

  streamed(bytes: number): void {
    this.#keeper.streamedOnUnix(bytes);
  }

  /** Not known for a single connection. But a flood on any connection of the socket is noticed in time. */
  receivedBytes(): number {
    if (this.#keeper.sincePassMs > UNIX_LOOK_MS) this.#keeper.pass();
    return 0;
  }
}
