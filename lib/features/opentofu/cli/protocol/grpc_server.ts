// SPDX-License-Identifier: GPL-2.0-or-later
import { Buffer } from "node:buffer";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import { errorMessage } from "../../../../model/error.ts";
import { settlesWithin } from "../../../../std/timeout.ts";
import { localIdentity } from "./certificate.ts";
import { CALL_MESSAGES, type Calls, type Codec, loadCodecs } from "./messages.ts";

/** How long the last answers may take to leave. */
const CLOSE_MS = 500;

export interface PluginServer extends AsyncDisposable {
  /** `127.0.0.1:PORT`. */
  readonly address: string;
  /** As the handshake has it: DER in base64, without padding. */
  readonly certificate: string;
}

/**
 * Serves the calls on the loopback interface, by mutual TLS. Unlike a socket, that needs no place to write.
 * @param clientCertificate the only one that is accepted, as PEM
 * @param onShutdown the client is done
 */
export async function listen(
  clientCertificate: string,
  calls: Calls,
  onShutdown: () => void,
): Promise<PluginServer> {
  const identity = await localIdentity(Date.now());
  const client = Buffer.from(derOf(clientCertificate), "base64");
  const codecOf = loadCodecs();
  const server = new grpc.Server({ "grpc.max_receive_message_length": -1, "grpc.enable_channelz": 0 });

  const register = (
    path: string,
    request: Codec,
    response: Codec,
    answer: (request: never) => unknown,
  ): void => {
    const handler: grpc.handleUnaryCall<never, unknown> = (call, respond) => {
      // The TLS library would also accept a certificate that the client's one has signed.
      const presented = call.getAuthContext().sslPeerCertificate?.raw;
      if (presented === undefined || !client.equals(presented)) {
        return respond({ code: grpc.status.UNAUTHENTICATED, details: "Wrong client certificate" });
      }
      Promise.try(answer, call.request).then(
        (message) => respond(null, message ?? {}),
        (error) => respond({ code: grpc.status.INTERNAL, details: errorMessage(error) }),
      );
    };
    server.register(
      path,
      handler,
      (message) => Buffer.from(response.encode(Object(message))),
      (bytes) => request.decode(bytes) as never,
      "unary",
    );
  };
  for (const [name, [request, response]] of Object.entries(CALL_MESSAGES)) {
    register(`/tfplugin6.Provider/${name}`, codecOf(request), codecOf(response), calls[name as keyof Calls]);
  }
  register("/plugin.GRPCController/Shutdown", codecOf("Empty"), codecOf("Empty"), onShutdown);

  const credentials = grpc.ServerCredentials.createSsl(Buffer.from(clientCertificate), [{
    cert_chain: Buffer.from(identity.certificate),
    private_key: Buffer.from(identity.key),
  }], true);
  const port = await promisify(server.bindAsync.bind(server))("127.0.0.1:0", credentials);
  return {
    address: `127.0.0.1:${port}`,
    certificate: derOf(identity.certificate).replaceAll("=", ""),
    async [Symbol.asyncDispose](): Promise<void> {
      await settlesWithin(CLOSE_MS, new Promise((closed) => server.tryShutdown(closed)));
      server.forceShutdown();
    },
  };
}

/** The base64 text of a PEM block. */
function derOf(pem: string): string {
  return pem.replaceAll(/-----[^-]+-----|\s/g, "");
}
