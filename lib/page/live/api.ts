// SPDX-License-Identifier: GPL-2.0-or-later
import { type AnswerOf, type Arguments, requestFor, type Route } from "../../client/routes.ts";
import type { FieldIssue } from "../../model/error.ts";
import { warningIn } from "../../http/warning_text.ts";
import { parseIfJson } from "../../std/json.ts";
import { remember, rememberAll } from "./received_messages.ts";
import { ACCEPT_LOSSES, HEADERS, WAIT_IF_BUSY } from "../../http/headers.ts";

/** A request that has failed. The message is a sentence for people. */
export class ApiError extends Error {
  /** @param status 0 if there was no answer */
  constructor(
    message: string,
    readonly status = 0,
    readonly issues: readonly FieldIssue[] = [],
    readonly code = "",
  ) {
    super(message);
  }
}

export interface RequestOptions {
  readonly headers?: Readonly<Record<string, string>>;
  readonly signal?: AbortSignal;
}

/** Each gets the headers of the successful answers to the requests with its signal. */
export const answerListeners = new WeakMap<AbortSignal, (headers: Headers) => void>();

/**
 * Sends a request to the host that has served the page.
 * @throws ApiError unless it succeeds
 */
export async function request<R extends Route>(
  route: R,
  ...input: Arguments<R, RequestOptions>
): Promise<Response> {
  const { method, path, body } = requestFor(route, ...input);
  const o: RequestOptions = input[0] ?? {};
  // Each form shows the effects of its dry run before it can be sent.
  const prefer = [o.headers?.prefer ?? [], WAIT_IF_BUSY, ACCEPT_LOSSES].flat().join(", ");
  const response = await fetch(path, {
    method,
    headers: {
      ...body !== undefined && { "content-type": "application/json" },
      ...o.headers,
      ...method !== "GET" && { prefer },
    },
    body: body === undefined ? null : JSON.stringify(body),
    signal: o.signal ?? null,
    cache: "no-store",
  }).catch(() => {
    throw new ApiError(`${location.hostname} does not answer`);
  });
  remember(warningIn(response.headers), parseIfJson(response.headers.get(HEADERS.warningFields) ?? ""));
  if (response.ok) {
    if (o.signal) answerListeners.get(o.signal)?.(response.headers);
    return response;
  }
  const { detail, errors, code } = rememberAll(await response.json().catch(() => ({})));
  throw new ApiError(detail ?? `The answer has status ${response.status}`, response.status, errors, code);
}

/** The same for an answer in JSON. It is not checked, since the host runs the version of the page. */
export async function ask<R extends Route>(
  route: R,
  ...input: Arguments<R, RequestOptions>
): Promise<AnswerOf<R>> {
  return rememberAll(await (await request(route, ...input)).json());
}

/** The message of whatever was thrown. */
export function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
