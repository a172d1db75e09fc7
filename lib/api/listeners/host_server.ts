// SPDX-License-Identifier: GPL-2.0-or-later
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import type { CurrentCredentials } from "../../pki/current_credentials.ts";
import { type HostCertificate, readHostCertificate } from "../../pki/host_certificate.ts";
import { peerCertificate } from "../../pki/peer_certificate.ts";
import type { SocketAddress } from "../../std/address.ts";
import { type NodeRequest, NodeServer } from "./node_server.ts";
import type { OpenServer } from "./supervised_listener.ts";

/** An address for other hosts, and the credentials by which they and this host know each other. */
export interface HostAddress extends SocketAddress {
  readonly credentials: CurrentCredentials;
}

/** What is known of a request of another host. */
export interface HostRequest extends Omit<NodeRequest<unknown>, "client"> {
  /** The UUID of the host, from its certificate. */
  readonly host: string;
}

export type HostHandler = (request: Request, info: HostRequest) => Response | Promise<Response>;

/**
 * Serves other hosts by mutual TLS. The handler only gets requests of hosts that the cluster's authority has
 * certified and that were not removed.
 */
export class HostServer implements OpenServer, Disposable {
  readonly #server: NodeServer<HostCertificate>;
  readonly #credentials: CurrentCredentials;
  readonly #watch: Disposable;

  private constructor(credentials: CurrentCredentials, handler: HostHandler) {
    this.#credentials = credentials;
    this.#server = new NodeServer({
      credentials,
      requestCert: true,
      identify: (socket) => this.#certificateOf(socket),
      handler: (request, { client: { host }, ...info }) => handler(request, { host, ...info }),
    });
    this.#watch = credentials.watch(() => this.#cutRemoved());
  }

  /** @throws the system's error if the address cannot be had */
  static async open(
    { hostname, port, credentials }: HostAddress,
    handler: HostHandler,
  ): Promise<{ readonly server: HostServer; readonly port: number }> {
    const server = new HostServer(credentials, handler);
    try {
      return { server, port: await server.#server.listen({ hostname, port }) };
    } catch (error) {
      server[Symbol.dispose]();
      throw error;
    }
  }

  get finished(): Promise<void> {
    return this.#server.finished;
  }

  async shutdown(): Promise<void> {
    await this.#server.shutdown();
  }

  /** Cuts all connections. */
  [Symbol.dispose](): void {
    this.#watch[Symbol.dispose]();
    this.#server[Symbol.dispose]();
  }

  #cutRemoved(): void {
    for (const [socket, certificate] of this.#server.clients) {
      if (this.#credentials.isRevoked(certificate)) socket.destroy();
    }
  }

  /** The certificate of the host at the other end, or undefined if it does not count. */
  #certificateOf(socket: Socket): HostCertificate | undefined {
    if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined;
    const x509 = peerCertificate(socket);
    if (x509 === undefined || !this.#credentials.authorities.vouchFor(x509, Date.now())) return undefined;
    let certificate: HostCertificate;
    try {
      certificate = readHostCertificate(new Uint8Array(x509.raw));
    } catch {
      return undefined; // the authority has certified something else
    }
    if (this.#credentials.isRevoked(certificate)) return undefined;
    this.#credentials.meet(certificate);
    return certificate;
  }
}
