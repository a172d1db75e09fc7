// SPDX-License-Identifier: GPL-2.0-or-later
import { readError } from "../http/answer_error.ts";
import { readBytes } from "../http/read_bytes.ts";
import { JSON_TYPE } from "../http/respond.ts";
import { VirtxError } from "../model/error.ts";
import { msg } from "../model/message.ts";
import { pemBlocks } from "../pki/pem.ts";
import { reasonOf } from "../posix/reason.ts";

/** Longer than a busy host takes for a certificate. */
export const CERTIFICATE_MS = 90_000;
/** More than any answer has. */
const MAX_BYTES = 256 * 1024;

/**
 * Posts JSON to a host's public API, for a host without a valid certificate. The answer is not checked.
 * @param trusted the CAs for the other host's certificate, as PEM
 * @param what begins error messages
 * @throws VirtxError unreachable, invalid; the errors that the host answers with
 */
export function postPublic(url: string, trusted: string, request: unknown, what: string): Promise<unknown> {
  const init = { method: "POST", headers: { "content-type": JSON_TYPE }, body: JSON.stringify(request) };
  return fetchPublic(url, trusted, what, init);
}

/** Like {@link postPublic}, with a GET by default. */
export async function fetchPublic(
  url: string,
  trusted: string,
  what: string,
  init: RequestInit = {},
): Promise<unknown> {
  using client = Deno.createHttpClient({ caCerts: [...pemBlocks(trusted)], poolMaxIdlePerHost: 0 });
  try {
    const response = await fetch(url, {
      ...init,
      signal: AbortSignal.timeout(CERTIFICATE_MS),
      redirect: "error",
      client,
    });
    if (!response.ok) throw VirtxError.wrap(await readError(response), what);
    const bytes = await readBytes(response.body, MAX_BYTES, () => {
      throw new VirtxError("invalid", msg`${what}: its answer is too long`);
    });
    return JSON.parse(new TextDecoder().decode(bytes));
  } catch (cause) {
    if (cause instanceof VirtxError) throw cause;
    throw new VirtxError("unreachable", msg`${what}: ${reasonOf(cause)}`, { cause });
  }
}
