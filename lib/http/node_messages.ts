// SPDX-License-Identifier: GPL-2.0-or-later
import type { ClientRequest, IncomingMessage } from "node:http";
import type { RequestOptions } from "node:https";
import { nodeHttps } from "../std/node_network.ts";

const PIECE_BYTES = 256 * 1024;

/** The headers of a message as they arrived. */
export function headersOf({ rawHeaders }: IncomingMessage): Headers {
  const headers = new Headers();
  for (let at = 0; at < rawHeaders.length; at += 2) {
    headers.append(rawHeaders[at] ?? "", rawHeaders[at + 1] ?? "");
  }
  return headers;
}

/**
 * The body of a message. TLS sockets of the runtime go on receiving when nobody reads, so it should be read
 * at once, or cancelled.
 * @param cancel called when the reader does not want the rest
 */
export function bodyOf(
  message: IncomingMessage,
  cancel: () => void,
): ReadableStream<Uint8Array<ArrayBuffer>> {
  let isOver = false;
  return new ReadableStream({
    start(controller) {
      const end = (finish: () => void) => {
        if (!isOver) finish();
        isOver = true;
      };
      message.on("data", (piece: Uint8Array) => {
        if (isOver) return;
        controller.enqueue(new Uint8Array(piece)); // the runtime uses the piece's buffer for others as well
        if ((controller.desiredSize ?? 0) <= 0) message.pause();
      });
      message.on("end", () => end(() => controller.close()));
      message.on("error", (error) => end(() => controller.error(error)));
      message.on("close", () => end(() => controller.error(new Error("the connection ended too early"))));
    },
    pull: () => void message.resume(),
    cancel() {
      isOver = true;
      cancel();
    },
  });
}

/** Prepares a request. Given a connection, node:https would name port 443 as `Host: name:80`. */
export function httpsRequest(url: string | URL, options: RequestOptions): ClientRequest {
  return nodeHttps().request(url, { defaultPort: 443, ...options });
}

/**
 * Sends a prepared request. Resolves with the answer, whose body arrives while it is read.
 * @throws the errors of node:http; the signal's reason when it aborts
 */
export function sendRequest(
  outgoing: ClientRequest,
  body: string | Uint8Array | undefined,
  signal: AbortSignal,
): Promise<Response> {
  return sendForAnswer(outgoing, body, signal, toResponse);
}

/** The same for a caller that reads the answer itself. @param read gets a function that ends the request */
export async function sendForAnswer<T>(
  outgoing: ClientRequest,
  body: string | Uint8Array | undefined,
  signal: AbortSignal,
  read: (answer: IncomingMessage, cancel: () => void) => T | Promise<T>,
): Promise<T> {
  const { promise, resolve, reject } = Promise.withResolvers<T>();
  const abort = () => {
    reject(signal.reason);
    outgoing.destroy();
  };
  signal.addEventListener("abort", abort);
  outgoing.on("close", () => {
    signal.removeEventListener("abort", abort);
    reject(new Error("the server hung up")); // not every end without an answer is an error of node:http
  });
  outgoing.on("error", reject);
  outgoing.on("response", (answer) => {
    try {
      resolve(read(answer, () => outgoing.destroy()));
    } catch (error) { // a status or a header that no answer may have
      outgoing.destroy();
      reject(error);
    }
  });
  const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
  // With some methods, node:http sends a body without its length, and the server takes it for a request.
  if (bytes !== undefined) outgoing.setHeader("content-length", bytes.byteLength);
  endInPieces(outgoing, bytes);
  return await promise;
}

/** The runtime copies each write several times. Large copies get fresh pages, which costs more than TLS. */
function endInPieces(outgoing: ClientRequest, bytes: Uint8Array | undefined): void {
  if (bytes === undefined || bytes.length <= PIECE_BYTES) return void outgoing.end(bytes);
  outgoing.write(bytes.subarray(0, PIECE_BYTES), (error) => {
    if (!error && !outgoing.destroyed) endInPieces(outgoing, bytes.subarray(PIECE_BYTES));
  });
}

/** @throws RangeError or TypeError if Response does not permit the status, or Headers a header */
export function toResponse(answer: IncomingMessage, cancel: () => void): Response {
  const status = answer.statusCode ?? 0;
  const headers = headersOf(answer);
  if (status !== 204 && status !== 304) return new Response(bodyOf(answer, cancel), { status, headers });
  answer.resume();
  return new Response(null, { status, headers });
}
