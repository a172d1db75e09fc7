// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { logFailure } from "../../diagnostics/defect.ts";
import { Health } from "../../diagnostics/health.ts";
import { type Logger, silentLogger } from "../../diagnostics/log.ts";
import { ANYONE, LOCAL_USER, type Principal } from "../../model/access/principal.ts";
import type { Credentials } from "../../pki/credentials.ts";
import type { CurrentCredentials } from "../../pki/current_credentials.ts";
import type { SiteCertificate } from "../../pki/site_certificate.ts";
import type { TrustedAuthorities } from "../../pki/trusted_authorities.ts";
import { reasonOf } from "../../posix/reason.ts";
import type { SocketName } from "../../posix/socket_addresses.ts";
import { Sockets } from "../../posix/sockets.ts";
import { formatAddress, type SocketAddress } from "../../std/address.ts";
import { settlesWithin } from "../../std/timeout.ts";
import { AnswerBudget } from "./answer_budget.ts";
import type { Api } from "./api.ts";
import { ConnectionKeeper, type ConnectionLimits, limitsFor } from "./connections.ts";
import type { Connection, RequestsOfConnection } from "../pipeline/exchange.ts";
import { HEADERS } from "../../http/headers.ts";
import { problemResponse } from "../../http/problem.ts";
import { isStreamed, largeBodyOf } from "../../http/respond.ts";
import { wake } from "../../std/regularly.ts";
import type { HostAddress, HostRequest } from "./host_server.ts";
import {
  type ListenerPlan,
  type OpenListener,
  type OpenServer,
  SupervisedListener,
} from "./supervised_listener.ts";
import { bindingPath, openUnixListener, type UnixAddress } from "./unix_listener.ts";
import { UrlCheck } from "./url_check.ts";

/** An address to listen at without encryption. */
export type PlainAddress = SocketAddress | UnixAddress;

/** An address for people and programs, who need a token there, and the certificate that they see. */
export interface SecureAddress extends SocketAddress {
  readonly tls: CurrentCredentials;
  /** Whether TLS 1.2 is refused, which takes a slower server. */
  readonly isStrict?: boolean;
  /** Whose certificates clients may present instead of a token. That takes the same server. */
  readonly clientAuthorities?: TrustedAuthorities | undefined;
  /** Presented for its names instead. That takes the same server. */
  readonly site?: SiteCertificate | undefined;
}

type Address = PlainAddress | SecureAddress | HostAddress;

const LOOPBACK = /^(localhost|127(\.\d{1,3}){3}|::1)$/;

/** How long clients have to read their answers during the shutdown. */
const LAST_WORDS_MS = 1_000;

export interface ListenOptions {
  /** Receives a fault while a listener accepts no connections. */
  readonly health?: Health;
  readonly log?: Logger;
  /** Limits for connections. The defaults suit the process. */
  readonly limits?: Partial<ConnectionLimits>;
  /** How often a listener is probed, and how long it may take to answer. */
  readonly probeMs?: number;
  readonly answerMs?: number;
}

/** The listeners of the API. */
export class Listeners implements AsyncDisposable {
  readonly #open: SupervisedListener[] = [];
  readonly #api: Api;
  readonly #keeper: ConnectionKeeper;
  readonly #answers: AnswerBudget;
  readonly #o: ListenOptions;
  readonly #held = new DisposableStack();
  readonly #urls = new UrlCheck();

  private constructor(api: Api, options: ListenOptions) {
    this.#api = api;
    this.#o = options;
    const sockets = this.#held.use(Sockets.open());
    const limits = { ...limitsFor(sockets.descriptorLimit), ...options.limits };
    this.#answers = new AnswerBudget(limits.stallMs);
    this.#keeper = this.#held.use(
      new ConnectionKeeper({
        sockets,
        limits,
        health: options.health ?? new Health(),
        log: options.log ?? silentLogger,
      }),
    );
  }

  /**
   * Opens all listeners or none.
   * @throws VirtxError unavailable, with the address that cannot be opened
   */
  static async open(
    api: Api,
    addresses: readonly Address[],
    options: ListenOptions = {},
  ): Promise<Listeners> {
    const listeners = new Listeners(api, options);
    try {
      for (const address of addresses) listeners.#open.push(await listeners.#listen(address));
      return listeners;
    } catch (error) {
      await listeners.close(0);
      throw error;
    }
  }

  /** The URLs of the listeners, with the ports that the system chose. */
  get addresses(): readonly string[] {
    return this.#open.map((listener) => listener.address);
  }

  hasConnections(): boolean {
    return this.#keeper.hasConnections();
  }

  /** The number of connections a moment ago. */
  get connections(): number {
    return this.#keeper.count;
  }

  /**
   * Accepts no more connections, and answers requests that are still open at the deadline with 503. (The
   * signal of Deno.serve cannot abort them: after shutdown() it throws where nothing can catch it.)
   * @returns whether all requests finished in time
   */
  async close(deadlineMs: number): Promise<boolean> {
    this.#api.hangUp();
    const drained = Promise.all(this.#open.splice(0).map((listener) => listener.drain()));
    // A client may never read the rest of its answer, or the close frame.
    const answered = this.#api.idle().then(() => settlesWithin(LAST_WORDS_MS, drained));
    const ended = Promise.race([drained, answered]);
    try {
      if (await settlesWithin(deadlineMs, ended)) {
        await ended;
        return true;
      }
      this.#api.interrupt();
      await settlesWithin(LAST_WORDS_MS, drained);
      return false;
    } finally {
      this.#held.dispose();
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.close(0);
  }

  async #listen(address: Address): Promise<SupervisedListener> {
    const plan = this.#planFor(address);
    const { health = new Health(), log = silentLogger, probeMs, answerMs } = this.#o;
    try {
      return await SupervisedListener.open(plan, {
        health,
        log,
        makeRoom: () => void this.#keeper.pass(),
        ...(probeMs !== undefined && { probeMs }),
        ...(answerMs !== undefined && { answerMs }),
      });
    } catch (cause) {
      throw new VirtxError("unavailable", `Cannot listen on ${plan.name}: ${reasonOf(cause)}`, { cause });
    }
  }

  #planFor(address: Address): ListenerPlan {
    if ("path" in address) return this.#unixPlan(address);
    if ("credentials" in address) return this.#hostPlan(address);
    const isStrict = "tls" in address && (address.isStrict || address.clientAuthorities || address.site);
    return isStrict ? this.#strictPlan(address) : this.#tcpPlan(address);
  }

  #tcpPlan({ hostname, port: wanted, tls }: SocketAddress & Partial<SecureAddress>): ListenerPlan {
    const loopback = LOOPBACK.test(hostname);
    const principal = tls === undefined ? ANYONE : undefined;
    let bound: SocketName | undefined;
    return {
      name: formatAddress({ hostname, port: wanted }),
      blocking: true,
      open: (): Promise<OpenListener> => {
        const { sockets } = this.#keeper;
        const credentials = tls?.current;
        const options = {
          hostname,
          port: bound?.port ?? wanted, // the port that the system chose is kept
          onListen() {},
          onError: (error: unknown) => this.#breakOff(error),
          ...(credentials && secureOptions(credentials)),
        };
        const predecessors = bound === undefined ? [] : sockets.listeners(bound);
        const server = Deno.serve(options, (request, info) => {
          const { hostname: client, port: clientPort } = info.remoteAddr;
          const held = connections.asked(client, clientPort);
          return this.#serve(request, new TcpConnection(loopback, principal, client, held), info);
        });
        const { port } = server.addr;
        const place = bound = { address: server.addr.hostname, port };
        const own = tls && sockets.listeners(place).find((fd) => !predecessors.includes(fd));
        if (own !== undefined && predecessors.length > 0) sockets.prefer(own, predecessors.length);
        const connections = this.#keeper.watchPort(port);
        return Promise.resolve({
          address: `${tls === undefined ? "http" : "https"}://${formatAddress(server.addr)}`,
          server,
          probe: { hostname: reachable(hostname), port }, // any answer will do, so that of TLS to plain text
          sharesAddress: tls !== undefined,
          isOutdated: () => tls?.current !== credentials,
          retire() {
            if (own === undefined || !sockets.listeners(place).includes(own)) return true;
            if (sockets.waiting(own) > 0) return false;
            sockets.end(own); // its connections stay open
            return true;
          },
        });
      },
    };
  }

  /** Deno.serve supports no client certificates. */
  #hostPlan(address: HostAddress): ListenerPlan {
    return this.#nodePlan(
      address,
      async (port, asked) => {
        const { HostServer } = await import("./host_server.ts");
        return await HostServer.open(
          { ...address, port },
          (request, info) => this.#serve(request, new HostConnection(info, asked(info.from)), info),
        );
      },
    );
  }

  /** Deno.serve cannot refuse TLS 1.2 either, or choose a certificate by name. */
  #strictPlan(
    { hostname, port: wanted, tls, clientAuthorities, site, isStrict }: SecureAddress,
  ): ListenerPlan {
    const loopback = LOOPBACK.test(hostname);
    return this.#nodePlan(
      { hostname, port: wanted },
      async (port, asked) => {
        const { openStrictServer } = await import("./strict_server.ts");
        return await openStrictServer({ hostname, port }, tls, clientAuthorities, (request, info) => {
          const { from, accept, client: { certificate } } = info;
          const connection = new TcpConnection(
            loopback,
            undefined,
            from.hostname,
            asked(from),
            accept,
            certificate,
          );
          return this.#serve(request, connection, info);
        }, { site, allowsTls12: !isStrict && !clientAuthorities });
      },
    );
  }

  /**
   * Plans a listener of node:https, which gets new certificates while it is open. Its code is loaded only
   * then.
   * @param open opens the server at a port. For each request, it tells from where that came
   */
  #nodePlan(
    { hostname, port: wanted }: SocketAddress,
    open: (
      port: number,
      asked: (from: SocketAddress) => RequestsOfConnection,
    ) => Promise<{ readonly server: OpenServer & Disposable; readonly port: number }>,
  ): ListenerPlan {
    let port = wanted; // the port that the system chose is kept
    return {
      name: formatAddress({ hostname, port }),
      blocking: true,
      open: async () => {
        const opened = await open(
          port,
          (from) => this.#keeper.watchPort(port).asked(from.hostname, from.port),
        );
        this.#held.use(opened.server);
        port = opened.port;
        this.#keeper.watchPort(port);
        return {
          address: `https://${formatAddress({ hostname, port })}`,
          server: opened.server,
          probe: { hostname: reachable(hostname), port },
          mayHangUp: true, // with SNICallback, it sends no TLS alert
          sharesAddress: false,
        };
      },
    };
  }

  #unixPlan({ path, group }: UnixAddress): ListenerPlan {
    this.#keeper.watchPath(bindingPath(path));
    let own: string | undefined;
    return {
      name: `unix:${path}`,
      blocking: false,
      open: async () => {
        const listener = await openUnixListener({ path, group }, (request, info) => {
          const held = this.#keeper.askedOnUnix();
          return this.#serve(request, {
            loopback: false,
            principal: LOCAL_USER,
            client: () => undefined,
            held,
          }, info);
        }, own);
        own = listener.identity;
        return listener;
      },
    };
  }

  /** Answers a request. Its connection counts as busy until the answer is sent. */
  #serve(
    request: Request,
    connection: Connection & { readonly held: RequestsOfConnection },
    info: { readonly completed: Promise<void> }, // made on demand
  ): Response | Promise<Response> {
    // RFC 9112 §3.2. All else relies on a valid URL.
    if (!this.#urls.isValid(request.url)) return refuseHost();
    // The daemon's own probes of its listeners must not keep it from resting.
    if (!request.url.endsWith("/healthz")) wake();
    const response = this.#api.fetch(request, connection);
    if (response instanceof Promise) {
      connection.held.busyUntil(info.completed);
      return response.then((answer) => this.#weigh(answer, connection, info.completed));
    }
    if (!isStreamed(response)) return response;
    connection.held.busyUntil(info.completed);
    return this.#weigh(response, connection, info.completed);
  }

  /** Logs why an answer ended too early. Errors before its beginning are answered by the API itself. */
  #breakOff(error: unknown): Response {
    logFailure(this.#o.log ?? silentLogger, "info", "an answer broke off", error);
    return new Response(null, { status: 500 }); // only for the type: another answer has already begun
  }

  #weigh(response: Response, connection: Connection, sent: Promise<void>): Response {
    const body = largeBodyOf(response);
    if (body === undefined) return response;
    try {
      this.#answers.take(connection.client() ?? "", body, sent);
      return response;
    } catch (error) {
      return problemResponse(error, response.headers.get(HEADERS.requestId) ?? "");
    }
  }
}

/** The answer to a request whose URL is not valid, which is the fault of its host: every path is valid. */
function refuseHost(): Response {
  const why = "The request is not valid: its Host header must be a name or an address";
  return problemResponse(new VirtxError("invalid", why), "");
}

/** The TCP connection of a request. */
class TcpConnection implements Connection {
  constructor(
    readonly loopback: boolean,
    readonly principal: Principal | undefined,
    readonly address: string,
    readonly held: RequestsOfConnection,
    readonly accept?: Connection["accept"],
    readonly certificate?: string,
  ) {}

  client(): string {
    return this.address;
  }
}

/** The connection of a request from another host. */
class HostConnection implements Connection {
  readonly loopback = false;
  readonly principal: Principal;
  readonly accept: Connection["accept"];
  readonly #address: string;

  constructor({ host, from, accept }: HostRequest, readonly held: RequestsOfConnection) {
    this.principal = { kind: "host", uuid: host };
    this.accept = accept;
    this.#address = from.hostname;
  }

  client(): string {
    return this.#address;
  }
}

/**
 * The options of Deno.serve for TLS. Several servers can have the same address, so that one with a new
 * certificate can replace another without a gap.
 */
function secureOptions({ certificate, key }: Credentials) {
  return { cert: certificate, key, reusePort: true };
}

/** The address at which this host itself can reach the listener. */
function reachable(hostname: string): string {
  if (hostname === "0.0.0.0") return "127.0.0.1";
  return hostname === "::" ? "::1" : hostname;
}
