// SPDX-License-Identifier: GPL-2.0-or-later
import type { X509Certificate } from "node:crypto";
import type { ClientRequest } from "node:http";
import type { Agent } from "node:https";
import type { ConnectionOptions, TLSSocket } from "node:tls";
import type { Peer } from "../cluster/members/ports.ts";
import { httpsRequest, sendRequest } from "../http/node_messages.ts";
import { exchange, type Outgoing } from "../http/transport.ts";
import { errorMessage } from "../model/error.ts";
import type { CurrentCredentials } from "../pki/current_credentials.ts";
import { type HostCertificate, readHostCertificate } from "../pki/host_certificate.ts";
import { connectTls, peerCertificate } from "../pki/peer_certificate.ts";
import { tlsOptions } from "../pki/tls_options.ts";
import { nodeHttps } from "../std/node_network.ts";

/** How many idle connections to each host are kept, and for how long. */
const IDLE_CONNECTIONS = 8;
const IDLE_MS = 60_000;

/** A host that can be reached by mutual TLS. */
export type SecuredPeer = Peer & { readonly hostPort: number };

/**
 * Requests to other hosts by mutual TLS. Nothing is sent before the other end has proved to be the host that
 * Serf knows by that address.
 */
export class SecureChannel implements Disposable {
  readonly #credentials: CurrentCredentials;
  /** The connections for reads, by the host's UUID and address. */
  readonly #pools = new Map<string, ReadPool>();
  readonly #watch: Disposable;

  constructor(credentials: CurrentCredentials) {
    this.#credentials = credentials;
    this.#watch = credentials.watch(() => this.#renew());
  }

  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
    for (const pool of this.#pools.values()) pool.destroy();
  }

  /**
   * Sends a request and reads the answer, whatever its status. The server hears a change at most once.
   * @throws VirtxError as {@link exchange}
   */
  async exchange<T>(
    peer: SecuredPeer,
    request: Outgoing,
    read: (response: Response) => Promise<T>,
  ): Promise<T> {
    return await exchange(request, (signal) => this.#send(peer, request, signal), read);
  }

  /**
   * Opens a connection. What is written waits until the other end has proved to be that host. If it cannot,
   * the socket is destroyed with the reason.
   * @throws Error if the other end would refuse this host
   */
  open(peer: SecuredPeer): TLSSocket {
    const fault = this.#credentials.fault(Date.now());
    if (fault !== undefined) throw new Error(fault);
    // The name in the certificate is the host's UUID. Its address may have changed since.
    return openChecked(
      { ...tlsOptions(this.#credentials.current), host: peer.address, port: peer.hostPort },
      (certificate) => this.#objection(certificate, peer),
    );
  }

  /**
   * Changes have a connection of their own: if a reused one breaks, nobody knows whether the server has
   * closed it before or after it received the request.
   */
  async #send(peer: SecuredPeer, outgoing: Outgoing, signal: AbortSignal): Promise<Response> {
    if (outgoing.method !== "GET") return await this.#sendAlone(peer, outgoing, signal);
    const pool = this.#poolFor(peer);
    const request = httpsRequest(outgoing.url, {
      headers: Object.fromEntries(outgoing.headers),
      agent: pool.agent,
    });
    try {
      return await sendRequest(request, outgoing.body, signal);
    } catch (error) {
      if (signal.aborted || !pool.isReused(request)) throw error;
      return await this.#sendAlone(peer, outgoing, signal);
    }
  }

  async #sendAlone(
    peer: SecuredPeer,
    { method, url, headers, body }: Outgoing,
    signal: AbortSignal,
  ): Promise<Response> {
    const request = httpsRequest(url, {
      method,
      headers: Object.fromEntries(headers),
      createConnection: () => this.open(peer),
    });
    return await sendRequest(request, body, signal);
  }

  #poolFor(peer: SecuredPeer): ReadPool {
    const key = `${peer.uuid} ${peer.address} ${peer.hostPort}`;
    const known = this.#pools.get(key);
    if (known) return known;
    const pool = new ReadPool(() => this.open(peer));
    this.#pools.set(key, pool);
    return pool;
  }

  /**
   * Has later requests open connections with the new credentials. Those to hosts that were removed are closed
   * at once, the others after their requests.
   */
  #renew(): void {
    for (const [key, pool] of this.#pools) {
      const [certificate] = this.#credentials.certificatesOf(key.slice(0, key.indexOf(" ")));
      if (certificate && this.#credentials.isRevoked(certificate)) pool.destroy();
      else pool.retire();
    }
    this.#pools.clear();
  }

  /** Why this is not the certificate of the host, or undefined if it is. */
  #objection(certificate: X509Certificate | undefined, { uuid }: Peer): Error | undefined {
    if (certificate === undefined) return new Error("its certificate cannot be used: it is malformed");
    let told: HostCertificate;
    try {
      told = readHostCertificate(new Uint8Array(certificate.raw));
    } catch (error) {
      return new Error(`its certificate cannot be used: ${errorMessage(error)}`);
    }
    if (!this.#credentials.authorities.vouchFor(certificate, Date.now())) {
      return new Error("its certificate is not trusted");
    }
    if (told.host !== uuid) return new Error(`another host answers there (${told.host})`);
    if (this.#credentials.isRevoked(told)) return new Error("it was removed from the cluster");
    this.#credentials.meet(told);
  }
}

/**
 * Opens a connection on which nothing is sent before the other end's certificate is accepted.
 * @param objection takes the place of the check of its name
 */
export function openChecked(
  options: ConnectionOptions,
  objection: (certificate: X509Certificate | undefined) => Error | undefined,
): TLSSocket {
  let isChecked = false;
  const socket: TLSSocket = connectTls({
    ...options,
    checkServerIdentity: () => {
      isChecked = true;
      return objection(peerCertificate(socket));
    },
  });
  socket.cork(); // node:tls would send it together with the end of the handshake
  socket.once("secureConnect", () => {
    if (isChecked) socket.uncork();
    else socket.destroy(new Error("it resumed a session")); // node:tls does not check who that is
  });
  return socket;
}

/** Connections to one host that are used again. It is no subclass of Agent, which is loaded on demand. */
export class ReadPool {
  readonly agent: Agent;
  readonly #reused = new WeakSet<ClientRequest>();

  constructor(open: () => TLSSocket) {
    const { Agent } = nodeHttps();
    this.agent = new Agent({ keepAlive: true, maxFreeSockets: IDLE_CONNECTIONS, timeout: IDLE_MS });
    this.agent.createConnection = open;
    this.agent.reuseSocket = (socket, request) => {
      Agent.prototype.reuseSocket.call(this.agent, socket, request);
      // The runtime repeats requests with this mark on a new connection if theirs breaks, also those that the
      // caller has given up (denoland/deno#36786).
      request.reusedSocket = false;
      this.#reused.add(request);
    };
  }

  /** Whether the request was sent on a connection that had served another. */
  isReused(request: ClientRequest): boolean {
    return this.#reused.has(request);
  }

  /** Closes idle connections now, and the others after their requests. */
  retire(): void {
    this.agent.maxFreeSockets = 0;
    this.closeIdle();
  }

  closeIdle(): void {
    for (const idle of Object.values(this.agent.freeSockets)) {
      for (const socket of idle ?? []) socket.destroy();
    }
  }

  /** Closes all connections now. */
  destroy(): void {
    this.agent.destroy();
  }
}
