// SPDX-License-Identifier: GPL-2.0-or-later
import { HEADERS } from "../../http/headers.ts";
import { PROBLEM_JSON } from "../../http/problem.ts";
import { respond } from "../../http/respond.ts";
import { refusedVm, remediesFor, suggestionsIn } from "../../model/remedies/suggestions.ts";
import { messageAt } from "../../model/message.ts";
import { parseIfJson } from "../../std/json.ts";
import { roleOf } from "./authorization.ts";
import { type Exchange, hostHeader } from "./exchange.ts";
import { errorDetail } from "../../model/error.ts";

const PATH_SUBJECT = /^\/(vms|replicas|hosts)\/([0-9a-f-]{36})(?:\/|$)/;

/**
 * Adds its remedies to a refusal. Only the host that the user has asked does so, after the privacy filter:
 * they then reveal nothing that the message hides.
 */
export function withRemedies(
  exchange: Exchange,
  response: Response | Promise<Response>,
): Response | Promise<Response> {
  if (response instanceof Promise) {
    return response.then((ready) => withRemedies(exchange, ready));
  }
  if (response.status < 400) return response;
  const { failure } = exchange;
  if (failure && errorDetail(failure).commands.length === 0) return response;
  const isRefusal = response.headers.get("content-type") === PROBLEM_JSON && response.body !== null;
  const isForUser = exchange.principal !== undefined && hostHeader(exchange, HEADERS.loop) === null;
  return isRefusal && isForUser ? extended(exchange, response) : response;
}

async function extended(
  { request, principal }: Exchange,
  response: Response,
): Promise<Response> {
  const text = await response.text();
  const problem = parseIfJson(text);
  const detail = messageAt(Object(problem), "detail");
  const [, collection, uuid] = PATH_SUBJECT.exec(new URL(request.url).pathname) ?? [];
  const subject = uuid === undefined
    ? undefined
    : collection === "hosts"
    ? { kind: "host", name: uuid, uuid }
    : refusedVm(detail, uuid);
  const remedies = principal ? remediesFor(roleOf(principal), suggestionsIn(detail, subject)) : [];
  const body = remedies.length > 0 ? JSON.stringify({ ...Object(problem), remedies }) : text;
  const answer = respond(response.status, body, PROBLEM_JSON);
  for (const [name, value] of response.headers) {
    if (name !== "content-length") answer.headers.set(name, value);
  }
  return answer;
}
