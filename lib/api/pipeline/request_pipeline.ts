// SPDX-License-Identifier: GPL-2.0-or-later
import type { Logger, LogLevel } from "../../diagnostics/log.ts";
import type { Histogram, Metrics } from "../../diagnostics/metrics.ts";
import { Compression } from "../../http/compression.ts";
import { HEADERS } from "../../http/headers.ts";
import { problemResponse } from "../../http/problem.ts";
import { LOCAL_USER } from "../../model/access/principal.ts";
import { moment } from "../../peers/arrival.ts";
import type { Clock } from "../../std/clock.ts";
import { logRequest } from "./access_log.ts";
import type { Auditing } from "./auditing.ts";
import type { Authentication } from "./authentication.ts";
import { type BrowserGuard, isSafe } from "./browser_guard.ts";
import { type Connection, type Exchange, hostHeader, type Sender } from "./exchange.ts";
import { OpenRequests } from "./open_requests.ts";
import { setStaleness, type Staleness } from "./staleness.ts";

/** Request ids that are accepted from clients: short, and harmless in a header, a log line and a URN. */
const SANE_ID = /^[A-Za-z0-9._-]{1,64}$/;

/** The buckets of response times, in seconds: from an answer out of memory to a long change. */
const DURATIONS_S = [0.005, 0.025, 0.1, 0.5, 2.5, 10, 60];

/** The label of each class of status, by its first digit. */
const STATUS_CLASSES = ["0xx", "1xx", "2xx", "3xx", "4xx", "5xx"];

/** For requests that come from no listener, as in tests. */
const UNKNOWN_CONNECTION: Connection = { loopback: false, principal: LOCAL_USER, client: () => undefined };

export interface RequestPipelineOptions extends Staleness {
  readonly guard: BrowserGuard;
  readonly authentication: Authentication;
  /** Undefined if there is no audit trail. */
  readonly auditing?: Auditing | undefined;
  /** Whether everybody who reaches this host may do everything. */
  readonly isInsecure?: boolean | undefined;
  readonly log: Logger;
  readonly metrics: Metrics;
  readonly level: () => LogLevel;
  readonly clock: Clock;
  /** Answers the requests that the guard accepts. */
  readonly inner: (exchange: Exchange) => Response | Promise<Response>;
}

/**
 * What is done with every request: it gets an id and a principal, is checked by the browser guard, and
 * counted while it is open. An error becomes problem details, and the answer gets the common headers, a log
 * line, and a place in the metrics. An answer that is ready at once stays synchronous, since a promise would
 * cost more than all of this.
 */
export class RequestPipeline {
  readonly #o: RequestPipelineOptions;
  readonly #open = new OpenRequests();
  readonly #compression = new Compression();
  /** Differs in each process, so that ids are unique in the logs of the whole cluster. */
  readonly #idPrefix = crypto.randomUUID().slice(0, 8);
  readonly #durations: Histogram;
  #requests = 0;

  constructor(options: RequestPipelineOptions) {
    this.#o = options;
    this.#durations = options.metrics.histogram(
      "virtxd_http_request_duration_seconds",
      "Time until a request was answered, by operation and class of status",
      ["operation", "status"],
      DURATIONS_S,
    );
  }

  fetch(request: Request, connection: Connection = UNKNOWN_CONNECTION): Response | Promise<Response> {
    const { authentication } = this.#o;
    const sender = authentication.identify(request, connection);
    const learned = authentication.learn(request, connection, sender);
    return learned === undefined
      ? this.#answer(request, connection, sender)
      : learned.then(() => this.#answer(request, connection, authentication.identify(request, connection)));
  }

  #answer(request: Request, connection: Connection, sender: Sender): Response | Promise<Response> {
    const wanted = request.headers.get(HEADERS.requestId);
    const isOwnId = wanted !== null && SANE_ID.test(wanted);
    const exchange: Exchange = {
      request,
      connection,
      principal: sender.principal,
      fromHost: sender.fromHost,
      listNumber: sender.listNumber,
      forwarded: sender.forwarded,
      id: isOwnId ? wanted : `${this.#idPrefix}-${(++this.#requests).toString(36)}`,
      isOwnId,
      startedMs: this.#o.clock(),
      operation: undefined,
      summary: undefined,
      readsOnly: isSafe(request),
      streams: false,
      target: undefined,
      forwardedTo: undefined,
      tracked: undefined,
      failure: undefined,
      deprecation: undefined,
    };
    try {
      this.#o.guard.check(request, connection);
      this.#open.requireRoom(exchange);
      const plain = this.#o.inner(exchange);
      const response = plain instanceof Promise
        ? plain.then((ready) => this.#compress(exchange, ready))
        : this.#compress(exchange, plain);
      return response instanceof Promise ? this.#later(exchange, response) : this.#finish(exchange, response);
    } catch (error) {
      return this.#fail(exchange, error);
    }
  }

  /**
   * Has every open request answered with 503, since virtxd shuts down. What they do continues for as long as
   * it can.
   */
  interrupt(): void {
    this.#open.interrupt();
  }

  /** Resolves when every request is answered. Clients may still be reading their answers. */
  async idle(): Promise<void> {
    await this.#open.idle();
  }

  /** The unix socket is fast, and a host that forwards an answer would unpack it. */
  #compress(exchange: Exchange, response: Response): Response | Promise<Response> {
    const isWorthIt = () =>
      exchange.connection.client() !== undefined && hostHeader(exchange, HEADERS.loop) === null;
    return this.#compression.apply(exchange.request, response, isWorthIt);
  }

  async #later(exchange: Exchange, response: Promise<Response>): Promise<Response> {
    return await this.#open.hold(exchange, async (interrupted) => {
      try {
        return this.#finish(exchange, await Promise.race([response, interrupted]));
      } catch (error) {
        return this.#fail(exchange, error);
      }
    });
  }

  #fail(exchange: Exchange, error: unknown): Response {
    exchange.failure = error instanceof Error ? error : new Error(String(error));
    return this.#finish(exchange, problemResponse(error, exchange.id));
  }

  /**
   * Adds the common headers, and logs and counts the request. Successful reads are not logged, so their
   * answers carry a request id only if the client sent one.
   */
  #finish(exchange: Exchange, response: Response): Response {
    const { log, level, clock } = this.#o;
    const { readsOnly, startedMs, principal, forwardedTo } = exchange;
    const isOwnData = readsOnly && forwardedTo === undefined;
    if (isOwnData && principal !== undefined) setStaleness(response, this.#o, clock, principal);
    if (hostHeader(exchange, HEADERS.arriveBy) !== null) {
      response.headers.set(HEADERS.moment, moment());
      response.headers.set(HEADERS.time, String(clock()));
    }
    if (exchange.tracked !== undefined) response.headers.set(HEADERS.operation, exchange.tracked);
    if (exchange.deprecation !== undefined && response.status !== 101) {
      response.headers.set("deprecation", `@${Date.parse(exchange.deprecation.since) / 1000}`); // RFC 9745
    }
    // Not on upgrades, whose headers are fixed, nor on the briefest answers, which it would slow down.
    if (this.#o.isInsecure && response.headers.has("cache-control")) {
      response.headers.set(HEADERS.insecure, "1");
    }
    const isLogged = !readsOnly || exchange.failure !== undefined || level() === "debug";
    if (isLogged || exchange.isOwnId) response.headers.set(HEADERS.requestId, exchange.id);
    const ms = Math.max(0, clock() - startedMs); // the clock may have been set back
    if (isLogged) logRequest(log, exchange, response.status, ms);
    const statusClass = STATUS_CLASSES[Math.trunc(response.status / 100)] ?? "";
    this.#durations.observe(ms / 1000, [exchange.operation ?? "none", statusClass]);
    this.#o.auditing?.end(exchange, response.status);
    return response;
  }
}
