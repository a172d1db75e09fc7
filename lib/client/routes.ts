// SPDX-License-Identifier: GPL-2.0-or-later
import { requestWithoutIds } from "../model/definition/identity.ts";
import type { Routes } from "../model/api.gen.ts";
import type { Vmdef } from "../model/vm.ts";

/** An operation of the API: "GET /vms/{uuid}". */
export type Route = keyof Routes;

/** The body of a route's answer. A newer host may send enum values that the type does not list. */
export type AnswerOf<R extends Route> = Routes[R]["answer"];

/** The path parameter (`uuid` or `name`), `query` and `body` of a route. */
export type InputOf<R extends Route> = R extends Route ? Sent<Omit<Routes[R], "answer">> : never;

export type QueryOf<R extends Route> = InputOf<R> extends { readonly query?: infer Q } ? NonNullable<Q>
  : never;
export type BodyOf<R extends Route> = InputOf<R> extends { readonly body?: infer B } ? NonNullable<B> : never;

/** The input of a route with more options, as an argument that is optional unless the route needs it. */
export type Arguments<R extends Route, Options = unknown> = Record<never, never> extends InputOf<R>
  ? [input?: InputOf<R> & Options]
  : [input: InputOf<R> & Options];

/** Enums take any string, which the server validates, and optional fields take undefined. */
type Sent<T> = T extends string ? string
  : T extends Vmdef ? T
  : T extends readonly (infer Item)[] ? readonly Sent<Item>[]
  : T extends object ? { readonly [K in keyof T]: Sent<T[K]> | (undefined extends T[K] ? undefined : never) }
  : T;

/** A request that is ready to be sent. */
export interface ApiRequest {
  readonly method: string;
  /** With the query. */
  readonly path: string;
  readonly body?: unknown;
}

/**
 * Builds the request for a route. It needs no table, which keeps the web UI small.
 * The IDs of devices stay behind: hosts do not need them, and openSUSE/virtx does not know them.
 */
export function requestFor<R extends Route>(route: R, ...input: Arguments<R>): ApiRequest;
export function requestFor(route: string, input: Readonly<Record<string, unknown>> = {}): ApiRequest {
  const [method = "", path, fixed] = route
    .replace(/{(\w+)}/g, (_, name) => encodeURIComponent(`${input[name]}`)).split(/[ ?]/);
  const query = new URLSearchParams(fixed);
  for (const [name, value] of Object.entries(input.query ?? {})) {
    if (value !== undefined) query.set(name, value);
  }
  return { method, path: path + (`${query}` && `?${query}`), body: requestWithoutIds(input.body) };
}
