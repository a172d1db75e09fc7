// SPDX-License-Identifier: GPL-2.0-or-later
import { AnswerError, toError } from "../http/answer_error.ts";
import { RemoteConsole } from "../http/console_stream.ts";
import { type Credentials, withToken } from "./credentials.ts";
import { type ConsoleKind, consolePath, SCREEN, screenPath, SERIAL } from "../http/console_protocol.ts";
import { type ServerAddress, WebSocketClient } from "../http/websocket_client.ts";
import { VirtxError } from "../model/error.ts";
import { unbracketed } from "../std/address.ts";
import { requestFor } from "./routes.ts";
import type { Server } from "./server.ts";

/** How long opening a console may take, including the VM's host behind the server. */
const TIMEOUT_MS = 30_000;

/** The servers through which a console or screen is opened. */
export interface DialOptions {
  /** As parseEndpoint returns them. They are tried in this order. */
  readonly endpoints: readonly string[];
  readonly uuid: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly credentials?: Credentials | undefined;
  readonly signal: AbortSignal;
}

/**
 * Opens the console of a VM through the first server that answers.
 * @param o.force whether to take it from another user
 * @throws VirtxError the server's error; unreachable if none answers
 */
export function dial(o: DialOptions & { readonly force: boolean }): Promise<RemoteConsole> {
  return dialPath(o, SERIAL, consolePath(o.uuid, o));
}

/** The same for its screen. */
export function dialScreen(o: DialOptions & { readonly isViewOnly: boolean }): Promise<RemoteConsole> {
  return dialPath(o, SCREEN, screenPath(o.uuid, o));
}

/** What the screen of a VM shows now, as PNG. */
export function screenshot(server: Server, uuid: string): Promise<Uint8Array<ArrayBuffer>> {
  return server.follow(requestFor("GET /vms/{uuid}/screenshot", { uuid }).path, (answer) => answer.bytes());
}

/** The latest output of a VM's serial console. */
export function consoleLog(server: Server, uuid: string): Promise<Uint8Array> {
  return server.follow(requestFor("GET /vms/{uuid}/console/log", { uuid }).path, (answer) => answer.bytes());
}

/** Opens a WebSocket of any kind, as {@link dial} does. */
export async function dialPath(o: DialOptions, kind: ConsoleKind, path: string): Promise<RemoteConsole> {
  const { endpoints, signal } = o;
  let failure: unknown;
  for (const endpoint of endpoints) {
    const { to, authority } = addressOf(endpoint, o.credentials);
    try {
      const answer = await WebSocketClient.open({
        to,
        authority,
        path,
        protocol: kind.protocols[0],
        headers: new Headers(withToken(o.headers, endpoint, o.credentials)),
        timeoutMs: TIMEOUT_MS,
        signal,
        what: `Cannot open a ${kind.isTcp ? "tunnel" : "console"} at ${endpoint}`,
      });
      if (answer instanceof WebSocketClient) return new RemoteConsole(answer, kind);
      throw toError(answer, await answer.text());
    } catch (error) {
      // An answer counts for all servers, since each of them asks the VM's host.
      const isUnreachable = error instanceof VirtxError && error.kind === "unreachable";
      if (!isUnreachable || error instanceof AnswerError) throw error;
      failure ??= error;
    }
  }
  throw failure;
}

function addressOf(
  endpoint: string,
  credentials: Credentials | undefined,
): { readonly to: ServerAddress; readonly authority: string } {
  if (endpoint.startsWith("unix:")) {
    return { to: { path: endpoint.slice("unix:".length) }, authority: "localhost" };
  }
  const { protocol, hostname, port, host } = new URL(endpoint);
  const isSecure = protocol === "https:";
  const to = {
    hostname: unbracketed(hostname),
    port: Number(port || (isSecure ? 443 : 80)),
    ...(isSecure &&
      { tls: credentials ? { caCerts: [credentials.authorities], ...credentials.identity } : {} }),
  };
  return { to, authority: host };
}
