// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * One HTTP/1.1 request over a unix socket (RFC 9112). The runtime compiles fetch and its streams at their
 * first use, which takes a short command longer than all of its requests. So does node:http.
 */
import { writeAll } from "../std/bytes.ts";

const READ_BYTES = 64 * 1024;
/** No line of a head is longer. */
const LINE_MAX_BYTES = 256 * 1024;
const NEWLINE = 0x0a;
/** Callers cannot set these, as with fetch. */
const OWN_HEADERS: readonly string[] = ["host", "connection", "content-length", "transfer-encoding"];

export interface SocketRequest {
  readonly method: string;
  readonly url: string;
  readonly headers: Headers;
  readonly body?: string | undefined;
}

/** An answer that was read to its end. */
export interface TextAnswer {
  readonly status: number;
  readonly headers: Headers;
  readonly text: string;
}

/** The socket has not accepted a connection, so the server has seen nothing of the request. */
export class NotConnected extends Error {
  override readonly name = "NotConnected";
}

/**
 * Sends a request on a connection of its own, which costs next to nothing on a unix socket.
 * @throws NotConnected; Error with the messages of fetch, which `reasonOf` knows; the signal's reason
 */
export async function requestOnSocket(
  socket: string,
  request: SocketRequest,
  signal: AbortSignal,
): Promise<TextAnswer> {
  const bytes = encoded(request);
  const connection = await Deno.connect({ transport: "unix", path: socket }).catch((cause) => {
    throw new NotConnected(`Cannot connect to ${socket}`, { cause });
  });
  let isOpen = true;
  const close = (): void => {
    if (isOpen) connection.close();
    isOpen = false;
  };
  signal.addEventListener("abort", close);
  // A server may refuse a request before it has read it. Its answer, or the lack of one, says what happened.
  const sent = signal.aborted ? undefined : writeAll(connection, bytes).catch(() => {});
  try {
    signal.throwIfAborted();
    return await readAnswer(new Incoming(connection), request.method);
  } finally {
    signal.removeEventListener("abort", close);
    close();
    await sent;
  }
}

function encoded({ method, url, headers, body = "" }: SocketRequest): Uint8Array {
  // The URL parser escapes what could end the request line. Headers has refused such values.
  const { pathname, search } = new URL(url);
  const content = new TextEncoder().encode(body);
  const lines = [`${method} ${pathname}${search} HTTP/1.1`, "host: localhost", "connection: close"];
  if (method !== "GET") lines.push(`content-length: ${content.length}`);
  if (!headers.has("accept")) lines.push("accept: */*");
  for (const [name, value] of headers) if (!OWN_HEADERS.includes(name)) lines.push(`${name}: ${value}`);
  const head = `${lines.join("\r\n")}\r\n\r\n`;
  const bytes = new Uint8Array(head.length + content.length);
  for (let at = 0; at < head.length; at++) bytes[at] = head.charCodeAt(at);
  bytes.set(content, head.length);
  return bytes;
}

async function readAnswer(incoming: Incoming, method: string): Promise<TextAnswer> {
  const status = Number(/^HTTP\/1\.[01] ([1-5]\d\d)(?: |$)/.exec(await incoming.line())?.[1]);
  if (Number.isNaN(status)) throw new Error("invalid HTTP version");
  const headers = new Headers();
  for (let line = await incoming.line(); line !== ""; line = await incoming.line()) {
    const colon = line.indexOf(":");
    if (colon < 1) throw new Error("invalid HTTP header");
    headers.append(line.slice(0, colon), line.slice(colon + 1));
  }
  if (status < 200) return await readAnswer(incoming, method);
  const isEmpty = method === "HEAD" || status === 204 || status === 304;
  return { status, headers, text: isEmpty ? "" : await readBody(incoming, headers) };
}

async function readBody(incoming: Incoming, headers: Headers): Promise<string> {
  const decoder = new TextDecoder();
  let text = "";
  const read = (bytes: number): Promise<void> =>
    incoming.pieces(bytes, (piece) => text += decoder.decode(piece, { stream: true }));
  const length = headers.get("content-length");
  if (headers.has("transfer-encoding")) {
    for (;;) {
      const size = parseInt(/^[\da-f]{1,12}(?=;|$)/i.exec(await incoming.line())?.[0] ?? "", 16);
      if (size === 0) break;
      if (size > 0) await read(size);
      if (Number.isNaN(size) || await incoming.line() !== "") throw new Error("InvalidChunkSize");
    }
  } else if (length === null) await read(Infinity);
  else if (/^\d{1,15}$/.test(length)) await read(Number(length));
  else throw new Error("invalid HTTP header");
  return text + decoder.decode();
}

/** The bytes of a connection, by lines or by counts. Fails if they end too early. */
class Incoming {
  readonly #connection: Pick<Deno.Conn, "read">;
  readonly #buffer = new Uint8Array(READ_BYTES);
  #unread = this.#buffer.subarray(0, 0);

  constructor(connection: Pick<Deno.Conn, "read">) {
    this.#connection = connection;
  }

  /** A line without its end, with a character for each byte. */
  async line(): Promise<string> {
    let line = "";
    for (;;) {
      if (this.#unread.length === 0 && !await this.#fill()) throw new Error("unexpected end of file");
      const end = this.#unread.indexOf(NEWLINE);
      for (const byte of this.#take(end < 0 ? Infinity : end + 1)) line += String.fromCharCode(byte);
      if (line.length > LINE_MAX_BYTES) throw new Error("invalid HTTP header");
      if (end >= 0) return line.slice(0, line.endsWith("\r\n") ? -2 : -1);
    }
  }

  /** Passes on the next bytes. With Infinity, all up to the end. A piece is only valid during its call. */
  async pieces(bytes: number, use: (piece: Uint8Array) => void): Promise<void> {
    for (let left = bytes; left > 0;) {
      if (this.#unread.length === 0 && !await this.#fill()) {
        if (left === Infinity) return;
        throw new Error("unexpected end of file");
      }
      const piece = this.#take(left);
      left -= piece.length;
      use(piece);
    }
  }

  #take(most: number): Uint8Array {
    const taken = this.#unread.subarray(0, most);
    this.#unread = this.#unread.subarray(taken.length);
    return taken;
  }

  async #fill(): Promise<boolean> {
    const count = await this.#connection.read(this.#buffer);
    this.#unread = this.#buffer.subarray(0, count ?? 0);
    return count !== null;
  }
}
