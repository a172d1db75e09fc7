// SPDX-License-Identifier: GPL-2.0-or-later
import { once } from "node:events";
import { type IncomingMessage, ServerResponse } from "node:http";
import { createServer, type Server } from "node:https";
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import { createSecureContext, type SecureContext } from "node:tls";
import { AcceptedWebSocket } from "../../http/accepted_websocket.ts";
import { SocketStream } from "../../http/socket_stream.ts";
import type { CurrentCredentials } from "../../pki/current_credentials.ts";
import type { SiteCertificate } from "../../pki/site_certificate.ts";
import { tlsOptions } from "../../pki/tls_options.ts";
import { formatAddress, type SocketAddress } from "../../std/address.ts";
import { inBackground } from "../../std/background.ts";
import type { Connection } from "../pipeline/exchange.ts";
import { sendAnswer, sendRefusal, toRequest } from "./node_answer.ts";
import type { OpenServer } from "./supervised_listener.ts";

/** How long the TLS handshake may take, the head of a request, and all of it. */
const HANDSHAKE_MS = 10_000;
const HEAD_MS = 10_000;
const REQUEST_MS = 60_000;
/**
 * How long an idle connection is kept: longer than other hosts do, so that they do not send into a closed
 * one.
 */
const IDLE_MS = 70_000;
/** How often the times above are checked. */
const CHECK_MS = 1_000;

/** What is known of a request. */
export interface NodeRequest<Client> {
  /** Who is at the other end of the connection. */
  readonly client: Client;
  /** Where the connection comes from. */
  readonly from: SocketAddress;
  /** Resolves when the answer is sent, or the client is gone. */
  readonly completed: Promise<void>;
  /** Accepts the WebSocket that the request asks for. Undefined if it asks for none. */
  readonly accept: Connection["accept"];
}

export type NodeHandler<Client> = (
  request: Request,
  info: NodeRequest<Client>,
) => Response | Promise<Response>;

export interface NodeServerOptions<Client> {
  readonly credentials: CurrentCredentials;
  /** Whether clients need a certificate of the cluster. */
  readonly requestCert: boolean;
  /** Other authorities, as PEM. Clients are asked for a certificate of one of them, but need none. */
  readonly optionalAuthorities?: string | undefined;
  readonly site?: SiteCertificate | undefined;
  readonly allowsTls12?: boolean;
  /** Tells who is at the other end of a connection. Undefined if that is nobody who may ask. */
  readonly identify: (socket: Socket) => Client | undefined;
  /**
   * Returns the authority of a request's URL, by default this server's own address.
   * @throws TypeError if the request is invalid
   */
  readonly authorityOf?: (incoming: IncomingMessage) => string;
  readonly handler: NodeHandler<Client>;
}

/**
 * Serves by TLS 1.3 alone, with or without certificates of clients. Deno.serve is faster, but can do neither.
 */
export class NodeServer<Client> implements OpenServer, Disposable {
  readonly finished: Promise<void>;
  readonly #server: Server;
  readonly #o: NodeServerOptions<Client>;
  readonly #clients = new Map<Socket, Client>();
  readonly #watch: Disposable;
  #authority = "";

  constructor(options: NodeServerOptions<Client>) {
    this.#o = options;
    const { credentials, requestCert, optionalAuthorities: ca, site, allowsTls12 } = options;
    const context = () => ({
      ...tlsOptions(credentials.current),
      ...(ca !== undefined && { ca }),
      ...(allowsTls12 && { minVersion: "TLSv1.2" as const }),
    });
    this.#server = createServer({
      ...context(),
      ...site && {
        SNICallback(name: string, use: (error: null, context: SecureContext) => void): void {
          const { cert, key } = site.pairFor(name) ?? context();
          use(null, createSecureContext({ ...context(), cert, key }));
        },
      },
      requestCert: requestCert || ca !== undefined,
      rejectUnauthorized: requestCert,
      handshakeTimeout: HANDSHAKE_MS,
      headersTimeout: HEAD_MS,
      requestTimeout: REQUEST_MS,
      keepAliveTimeout: IDLE_MS,
      connectionsCheckingInterval: CHECK_MS,
    });
    this.#server.on("request", (incoming, outgoing) => inBackground(this.#answer(incoming, outgoing)));
    this.#server.on("upgrade", (incoming, socket, rest) => {
      inBackground(this.#upgrade(incoming, socket, rest));
    });
    this.finished = new Promise((resolve, reject) => this.#server.on("close", resolve).on("error", reject));
    this.finished.catch(() => {}); // its user may look later
    // Open connections keep the old certificate.
    this.#watch = credentials.watch(() => this.#server.setSecureContext(context()));
  }

  /**
   * Begins to accept connections. Returns the port, which the system may have chosen.
   * @throws the system's error if the address cannot be had; the server is then disposed
   */
  async listen({ hostname, port: wanted }: SocketAddress): Promise<number> {
    try {
      const listening = once(this.#server, "listening"); // rejects with an error event
      this.#server.listen(wanted, hostname);
      await listening;
    } catch (error) {
      this[Symbol.dispose]();
      throw error;
    }
    const address = this.#server.address();
    const port = typeof address === "object" && address !== null ? address.port : wanted;
    this.#authority = formatAddress({ hostname, port });
    return port;
  }

  /** The connections on which somebody has asked something, with who that is. */
  get clients(): Iterable<readonly [Socket, Client]> {
    return this.#clients;
  }

  async shutdown(): Promise<void> {
    const closed = Promise.withResolvers<void>();
    this.#server.close(() => closed.resolve());
    this.#server.closeIdleConnections();
    await closed.promise;
  }

  /** Cuts all connections. */
  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
    this.#server.close();
    for (const socket of this.#clients.keys()) socket.destroy();
    this.#server.closeAllConnections();
  }

  async #answer(incoming: IncomingMessage, outgoing: ServerResponse): Promise<void> {
    const response = await this.#ask(incoming, outgoing);
    if (response === undefined) return void incoming.socket.destroy();
    // If the answer cannot be completed, the client must not take it for complete.
    await sendAnswer(response, outgoing).catch(() => outgoing.destroy());
  }

  async #upgrade(incoming: IncomingMessage, socket: Duplex, rest: Uint8Array): Promise<void> {
    socket.on("error", () => {}); // it is closed then
    let accepted: AcceptedWebSocket | undefined;
    const response = await this.#ask(incoming, socket, (_request, protocol) => {
      accepted = new AcceptedWebSocket();
      const headers = new Headers(protocol === undefined ? {} : { "sec-websocket-protocol": protocol });
      return { socket: accepted, response: new Response(null, { status: 101, headers }) };
    });
    if (response === undefined) return void socket.destroy();
    if (response.status === 101 && accepted !== undefined) {
      return await accepted.run(incoming, new SocketStream(socket, rest), response.headers);
    }
    const outgoing = new ServerResponse(incoming);
    outgoing.shouldKeepAlive = false; // what follows the request is not HTTP
    outgoing.assignSocket(incoming.socket);
    await sendRefusal(response, outgoing);
    socket.end();
  }

  /**
   * Has the handler answer. Undefined if the other end may not ask.
   * @param answer closes when the answer is sent, or the other end is gone
   */
  async #ask(
    incoming: IncomingMessage,
    answer: ServerResponse | Duplex,
    accept?: Connection["accept"],
  ): Promise<Response | undefined> {
    const { socket } = incoming;
    const client = this.#clientOf(socket);
    if (client === undefined) return undefined;
    const gone = new AbortController();
    const completed = Promise.withResolvers<void>();
    answer.once("close", () => {
      if (!answer.writableFinished) gone.abort();
      completed.resolve();
    });
    let request: Request;
    try {
      request = toRequest(incoming, this.#o.authorityOf?.(incoming) ?? this.#authority, gone.signal);
    } catch {
      return new Response(null, { status: 400 });
    }
    const from = { hostname: socket.remoteAddress ?? "", port: socket.remotePort ?? 0 };
    return await this.#o.handler(request, { client, from, completed: completed.promise, accept });
  }

  #clientOf(socket: Socket): Client | undefined {
    if (socket.destroyed) return undefined;
    const known = this.#clients.get(socket);
    if (known !== undefined) return known;
    const client = this.#o.identify(socket);
    if (client === undefined) return undefined;
    this.#clients.set(socket, client);
    socket.once("close", () => this.#clients.delete(socket));
    return client;
  }
}
