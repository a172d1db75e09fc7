// SPDX-License-Identifier: GPL-2.0-or-later
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import { TLSSocket } from "node:tls";
import { fingerprintOf } from "../../pki/client_certificate.ts";
import type { CurrentCredentials } from "../../pki/current_credentials.ts";
import { peerCertificate } from "../../pki/peer_certificate.ts";
import type { TrustedAuthorities } from "../../pki/trusted_authorities.ts";
import type { SocketAddress } from "../../std/address.ts";
import { type NodeHandler, NodeServer, type NodeServerOptions } from "./node_server.ts";

/** Everybody may connect. Who asks is decided for each request. */
interface Anybody {
  /** The fingerprint of the client's certificate. Undefined if it has none that counts. */
  readonly certificate: string | undefined;
}

/** A name or an address, with or without a port, and nothing that would change the rest of a URL. */
const AUTHORITY = /^([\w.-]+|\[[0-9a-f:.]+\])(:\d{1,5})?$/i;

/**
 * Opens a server for people and programs that by default speaks TLS 1.3 alone.
 * @param clientAuthorities whose certificates clients may present. Undefined if they are not asked for any
 * @throws the system's error if the address cannot be had
 */
export async function openStrictServer(
  address: SocketAddress,
  credentials: CurrentCredentials,
  clientAuthorities: TrustedAuthorities | undefined,
  handler: NodeHandler<Anybody>,
  more: Pick<NodeServerOptions<Anybody>, "site" | "allowsTls12"> = {},
): Promise<{ readonly server: NodeServer<Anybody>; readonly port: number }> {
  const server = new NodeServer<Anybody>({
    ...more,
    credentials,
    requestCert: false,
    optionalAuthorities: clientAuthorities?.pem,
    identify: (socket) => ({ certificate: clientAuthorities && certificateOf(socket, clientAuthorities) }),
    authorityOf,
    handler,
  });
  return { server, port: await server.listen(address) };
}

function certificateOf(socket: Socket, authorities: TrustedAuthorities): string | undefined {
  if (!(socket instanceof TLSSocket) || !socket.authorized) return undefined;
  const x509 = peerCertificate(socket);
  return x509 && authorities.vouchFor(x509, Date.now()) ? fingerprintOf(x509) : undefined;
}

/** The name by which a client calls this host, from which web pages of other sites are recognised. */
function authorityOf({ headers: { host = "" } }: IncomingMessage): string {
  if (AUTHORITY.test(host)) return host;
  throw new TypeError("The request has no Host header");
}
