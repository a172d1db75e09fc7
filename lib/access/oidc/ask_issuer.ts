// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { callOutside } from "../../posix/outside_call.ts";
import { outsideClient } from "../../posix/outside_client.ts";
import { reasonOf } from "../../posix/reason.ts";
import { type Fields, looseFields } from "../../std/fields.ts";
import { parseIfJson } from "../../std/json.ts";

/** How long an issuer may be silent by default. Requests of people may have to wait for it. */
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
  /** How long the issuer may be silent. */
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
  const request: RequestInit = {
    headers: { accept: "application/json", ...authorization && { authorization } },
    redirect: "manual",
    ...(form !== undefined && { method: "POST", body: new URLSearchParams(form) }),
  };
  try {
    using client = await outsideClient(url);
    const { status, bytes } = await callOutside({
      send: (signal) => fetch(url, { ...request, client, signal }),
      isIdempotent: form === undefined, // a code or refresh token that is used twice ends the session
      silenceMs: timeoutMs,
      maxBytes: MAX_BYTES,
      readsRefusals: true,
      signal,
    });
    if (bytes === undefined) throw new VirtxError("unreachable", "its answer is too long");
    if (status >= 500) throw new VirtxError("unreachable", `it answers with status ${status}`);
    const text = new TextDecoder().decode(bytes);
    return { status, text, body: looseFields(parseIfJson(text)) };
  } catch (cause) {
    signal?.throwIfAborted();
    if (cause instanceof VirtxError) throw VirtxError.wrap(cause, what);
    throw new VirtxError("unreachable", `${what}: ${reasonOf(cause)}`, { cause });
  }
}
