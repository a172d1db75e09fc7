// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { outsideClient } from "../../posix/outside_client.ts";
import { reasonOf } from "../../posix/reason.ts";
import { ByteBuffer } from "../../std/bytes.ts";
import { type Fields, looseFields } from "../../std/fields.ts";
import { parseIfJson } from "../../std/json.ts";

/** The default for the time of the whole answer. Requests of people may have to wait for it. */
const TIMEOUT_MS = 5_000;
/** More than any answer has. */
const MAX_BYTES = 512 * 1024;

/** What an issuer answers. */
export interface IssuerAnswer {
  readonly status: number;
  readonly text: string;
  /** The JSON object in the answer. Without fields if the answer has none. */
  readonly body: Fields<undefined>;
}

export interface IssuerRequest {
  /** Sent by POST. Undefined for a GET. */
  readonly form?: Readonly<Record<string, string>> | undefined;
  /** The value of that header. */
  readonly authorization?: string | undefined;
  readonly signal?: AbortSignal | undefined;
  /** The time for the whole answer. */
  readonly timeoutMs?: number;
}

/**
 * Asks an OpenID Connect issuer. Redirects are not followed, so nobody but the server in the URL is asked.
 * @throws VirtxError unreachable, timeout; the signal's reason
 */
export async function askIssuer(
  url: string,
  { form, authorization, signal, timeoutMs = TIMEOUT_MS }: IssuerRequest = {},
): Promise<IssuerAnswer> {
  const what = `Cannot ask the identity provider at ${url}`;
  const limit = AbortSignal.timeout(timeoutMs);
  try {
    using client = await outsideClient(url);
    const response = await fetch(url, {
      headers: { accept: "application/json", ...authorization && { authorization } },
      redirect: "manual",
      signal: signal === undefined ? limit : AbortSignal.any([signal, limit]),
      client,
      ...(form !== undefined && { method: "POST", body: new URLSearchParams(form) }),
    });
    const { status } = response;
    const text = await readText(response, what), body = looseFields(parseIfJson(text));
    if (status >= 500) throw new VirtxError("unreachable", `${what}: it answers with status ${status}`);
    return { status, text, body };
  } catch (cause) {
    signal?.throwIfAborted();
    if (cause instanceof VirtxError) throw cause;
    if (limit.aborted) {
      throw new VirtxError("timeout", `${what}: no answer within ${timeoutMs / 1_000} s`, { cause });
    }
    throw new VirtxError("unreachable", `${what}: ${reasonOf(cause)}`, { cause });
  }
}

async function readText({ body }: Response, what: string): Promise<string> {
  const received = new ByteBuffer();
  for await (const piece of body ?? []) {
    received.append(piece);
    if (received.length > MAX_BYTES) throw new VirtxError("unreachable", `${what}: its answer is too long`);
  }
  return new TextDecoder().decode(received.bytes);
}
