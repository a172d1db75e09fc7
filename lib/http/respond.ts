// SPDX-License-Identifier: GPL-2.0-or-later
import { LargeBody } from "./large_body.ts";

export const JSON_TYPE = "application/json";
/** The media types of screenshots, and of what guests have printed. */
export const PNG_TYPE = "image/png", BYTES_TYPE = "application/octet-stream";

/** Answers of at least this size are sent in pieces, in bytes. */
const LARGE_BYTES = 256 * 1024;
/** The answers that are sent in pieces. Undefined if the pieces are made while they are sent. */
const streamed = new WeakMap<Response, LargeBody | undefined>();

/** Answers of at least this size are worth compressing, in bytes. */
const COMPRESSIBLE_BYTES = 16 * 1024;
const compressible = new WeakMap<Response, string | Uint8Array<ArrayBuffer>>();

/**
 * The body of a successful answer that is long enough to be compressed. Only the first call returns it, so
 * that it does not stay in memory with the answer.
 */
export function takeCompressible(response: Response): string | Uint8Array<ArrayBuffer> | undefined {
  const body = compressible.get(response);
  if (body !== undefined) compressible.delete(response);
  return body;
}

/** Whether an answer is sent in pieces, as fast as the client reads them. */
export function isStreamed(response: Response): boolean {
  return streamed.has(response);
}

/**
 * The body that stays in memory until the client has read it. Undefined if the answer is small or a stream.
 */
export function largeBodyOf(response: Response): LargeBody | undefined {
  return streamed.get(response);
}

/**
 * An answer with a body. Caches must not store it unless its headers are changed. Deno.serve sends the length
 * of complete bodies, which the prototype's client needs: it does not accept chunked answers (protocol.md
 * §1). Headers are set one by one, since an init object with several costs ten times as much.
 */
export function respond(
  status: number,
  body: string | Uint8Array<ArrayBuffer> | ReadableStream<Uint8Array>,
  type: string,
): Response {
  if (!(body instanceof ReadableStream) && body.length >= LARGE_BYTES) {
    return respondLarge(status, body, type);
  }
  const response = status === 200 ? new Response(body) : new Response(body, { status });
  response.headers.set("content-type", type);
  if (body instanceof ReadableStream) streamed.set(response, undefined);
  else if (status === 200 && body.length >= COMPRESSIBLE_BYTES) compressible.set(response, body);
  return guarded(response);
}

/** An answer that is sent in pieces, but with a content-length. */
function respondLarge(status: number, body: string | Uint8Array<ArrayBuffer>, type: string): Response {
  const bytes = typeof body === "string" ? new TextEncoder().encode(body) : body;
  const large = new LargeBody(bytes);
  const response = new Response(large.stream(), { status });
  response.headers.set("content-type", type);
  response.headers.set("content-length", String(large.length));
  streamed.set(response, large);
  if (status === 200) compressible.set(response, bytes);
  return guarded(response);
}

/** A successful answer whose bytes were made only for it. See {@link LargeBody.freeAfterUse}. */
export function respondAndFree(bytes: Uint8Array<ArrayBuffer>, type: string): Response {
  const response = respond(200, bytes, type);
  largeBodyOf(response)?.freeAfterUse();
  return response;
}

export function respondJson(status: number, value: unknown): Response {
  return respond(status, JSON.stringify(value), JSON_TYPE);
}

export function respondEmpty(status: number): Response {
  return guarded(new Response(null, { status }));
}

/**
 * A JSON answer for very frequent requests. Deno.serve has a faster path for answers whose only header is the
 * type, which saves a quarter of the request. The body must not contain text of users, which a browser might
 * take for HTML.
 */
export function respondBriefly(value: unknown): Response {
  return Response.json(value);
}

/** Converts text for a header: ASCII, and not too long. */
export function headerText(text: string): string {
  return text.replaceAll(/[^ -~]/g, "?").slice(0, 1000);
}

/** JSON in printable ASCII, as the value of a header. */
export function headerJson(data: unknown): string {
  return JSON.stringify(data).replace(
    /[^ -~]/g,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}

/** An answer whose body is made in parts while the client reads it. */
export function respondStream(parts: Iterable<string>, type: string): Response {
  const encoder = new TextEncoder();
  const iterator = parts[Symbol.iterator]();
  const body = new ReadableStream<Uint8Array>(
    {
      pull(controller) {
        const { done, value } = iterator.next();
        if (done) controller.close();
        else controller.enqueue(encoder.encode(value));
      },
      cancel: () => void iterator.return?.(),
    },
    { highWaterMark: 0 },
  );
  return respond(200, body, type);
}

function guarded(response: Response): Response {
  response.headers.set("cache-control", "no-store");
  response.headers.set("x-content-type-options", "nosniff");
  return response;
}
