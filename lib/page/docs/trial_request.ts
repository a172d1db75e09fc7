// SPDX-License-Identifier: GPL-2.0-or-later
import { type OpenApiDocument, type PlacedOperation, resolved, type Schema } from "../../api/docs/openapi.ts";

/** The most characters of an answer that are read. A list can have millions, and events never end. */
const SHOWN_MAX = 100_000;

/** A request as the form has it. */
export interface TrialRequest {
  readonly method: string;
  /** With its query. */
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  /** Empty if there is none. */
  readonly body: string;
}

/** What has arrived of an answer. */
export interface TrialAnswer {
  readonly status: number;
  readonly headers: string;
  readonly text: string;
}

/** @param values of the parameters, by their names. Empty ones are left out */
export function requestOf(
  operation: PlacedOperation,
  values: Readonly<Record<string, string>>,
  body: string,
): TrialRequest {
  const given = (place: string) =>
    (operation.parameters ?? []).filter((parameter) => parameter.in === place && values[parameter.name])
      .map(({ name }) => [name, values[name] ?? ""]);
  const path = operation.path.replaceAll(
    /\{(\w+)\}/g,
    (whole, name: string) => encodeURIComponent(values[name] ?? "") || whole,
  );
  const query = String(new URLSearchParams(given("query")));
  return {
    method: operation.method,
    path: query === "" ? path : `${path}?${query}`,
    headers: {
      ...body.trim() !== "" && { "Content-Type": "application/json" },
      ...Object.fromEntries(given("header")),
    },
    body: body.trim(),
  };
}

/** The same request for a shell. @param needsToken whether it has the token from the variable TOKEN */
export function curlOf({ method, path, headers, body }: TrialRequest, needsToken: boolean): string {
  const quoted = (word: string) => `'${word.replaceAll("'", "'\\''")}'`;
  return [
    `curl ${method === "GET" ? "" : `-X ${method} `}${quoted(location.origin + path)}`,
    ...needsToken ? ['-H "Authorization: Bearer $TOKEN"'] : [],
    ...Object.entries(headers).map(([name, value]) => `-H ${quoted(`${name}: ${value}`)}`),
    ...body === "" ? [] : [`-d ${quoted(body.replaceAll(/\n\s*/g, ""))}`],
  ].join(" \\\n  ");
}

/** The body with which the form begins: the document's example, or else the fields that are required. */
export function exampleBody(api: OpenApiDocument, { requestBody }: PlacedOperation): string {
  const [content] = Object.values(requestBody?.content ?? {});
  return content ? JSON.stringify(content.example ?? leastOf(api, content.schema), null, 2) : "";
}

function leastOf(api: OpenApiDocument, given: Schema): unknown {
  const { example, enum: values, type, minimum = 0, properties = {}, required = [] } = resolved(api, given);
  const empty: Readonly<Record<string, unknown>> = {
    string: "",
    integer: minimum,
    number: minimum,
    boolean: false,
    array: [],
  };
  return example ?? values?.[0] ?? empty[String([type].flat()[0])] ??
    Object.fromEntries(required.map((name) => [name, leastOf(api, properties[name] ?? {})]));
}

/**
 * Sends a request with the browser's session, and yields the answer whenever more of it has arrived.
 * @throws TypeError if the host does not answer; the reason of the signal
 */
export async function* send(
  { method, path, headers, body }: TrialRequest,
  signal: AbortSignal,
): AsyncGenerator<TrialAnswer> {
  const response = await fetch(path, { method, headers, body: body || null, signal, cache: "no-store" });
  const head = {
    status: response.status,
    headers: Array.from(response.headers, ([name, value]) => `${name}: ${value}`).join("\n"),
  };
  const type = response.headers.get("content-type") ?? "text/";
  if (!/^text\/|json|pem/.test(type)) {
    await response.body?.cancel();
    return yield { ...head, text: `(${type}, not shown)` };
  }
  let text = "";
  yield { ...head, text };
  const reader = response.body?.pipeThrough(new TextDecoderStream()).getReader();
  for (let piece = await reader?.read(); piece?.value !== undefined; piece = await reader?.read()) {
    text += piece.value;
    if (text.length > SHOWN_MAX) {
      await reader?.cancel();
      return yield { ...head, text: `${text.slice(0, SHOWN_MAX)}\n(the rest is not shown)` };
    }
    yield { ...head, text };
  }
  if (/[/+]json/.test(type) && text !== "") {
    yield { ...head, text: JSON.stringify(JSON.parse(text), null, 2) };
  }
}
