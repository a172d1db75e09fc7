// SPDX-License-Identifier: GPL-2.0-or-later
import type { AnswerOf, InputOf, Route } from "../../client/routes.ts";
import { warningIn } from "../../http/warning_text.ts";
import type { DefinitionVerdict } from "../../model/api.gen.ts";
import { rememberAll } from "./received_messages.ts";
import { isSameData } from "../../std/json.ts";
import { ApiError, request, type RequestOptions } from "./api.ts";
import { carryOut } from "./changes.ts";
import type { Operation } from "./messages.ts";

/** A change that is ready to be sent. */
export interface Call<Result = unknown> {
  /** The dry run. It returns warnings, and throws what the change would throw. */
  readonly check?: ((signal: AbortSignal) => Promise<readonly string[]>) | undefined;
  /** @param report takes the operation to follow, or a text such as "Uploading: 40%" */
  readonly send: (report: (progress: Operation | string) => void) => Promise<Sent<Result>>;
}

/** A change whose dry run decides what it does. A form sends the very one that it has shown. */
export interface PlannedCall<Result = unknown> {
  /** Throws what the change would throw. */
  readonly preview: (signal: AbortSignal) => Promise<Preview<Result>>;
}

export interface Preview<Result> extends Pick<Call<Result>, "send"> {
  /** What will happen, as sentences without a full stop. */
  readonly steps: readonly string[];
  readonly warnings: readonly string[];
}

export interface Sent<Result> {
  readonly result: Result;
  readonly vm?: string;
  /** See Outcome. */
  readonly isUndone?: boolean;
  readonly warning?: string | undefined;
}

/** The call of a route. @param etag makes it fail if the object has changed since it was read */
export function call<R extends Route>(route: R, input: InputOf<R>, etag?: string): Call<AnswerOf<R>> {
  const options: RequestOptions = { ...input as object, headers: etag ? { "if-match": etag } : {} };
  return {
    async check(signal) {
      try {
        const response = await request<Route>(`${route}?dry_run=true` as Route, { ...options, signal });
        const verdict: Partial<DefinitionVerdict> = await response.json().catch(() => ({}));
        rememberAll(verdict);
        const { obstacles = [], warnings = [] } = verdict;
        if (obstacles.length > 0) throw new ApiError(obstacles.map(({ message }) => message).join("; "));
        return [warningIn(response.headers), ...warnings.map(({ message }) => message)].filter(Boolean);
      } catch (error) {
        // A route without a dry run refuses the parameter, and does nothing.
        if (error instanceof ApiError && error.issues.some(({ field }) => /dry_run$/.test(field))) return [];
        throw error;
      }
    },
    send: (begun) => carryOut<Route>(route, { ...options, begun }) as Promise<Sent<AnswerOf<R>>>,
  };
}

/**
 * Reads the object again just before the change, which is not atomic. For where If-Match cannot help: the
 * object did not exist, or openSUSE/virtx carries the change out.
 */
export function unlessChanged<Result, T>(
  change: Call<Result>,
  seen: T,
  read: () => Promise<T>,
): Call<Result> {
  return {
    ...change,
    async send(report) {
      if (!isSameData(await read(), seen)) throw new ApiError("It has changed", 412);
      return await change.send(report);
    },
  };
}

/** Turns the failure of a read into undefined, if there is no such object. */
export function unlessMissing(error: unknown): undefined {
  if (!(error instanceof ApiError && error.status === 404)) throw error;
}

/** Reads an object for an edit. */
export async function readTagged<R extends Route>(
  route: R,
  input: InputOf<R>,
): Promise<{ readonly value: AnswerOf<R>; readonly etag: string | undefined }> {
  const response = await request<Route>(route, input as RequestOptions);
  return { value: await response.json(), etag: response.headers.get("etag") ?? undefined };
}

/** Reads the stored form of a cluster object for an edit. A list's row may be older than the ETag. */
export async function readObject<Spec>(
  route: Extract<Route, `GET /objects/${string}/{name}`>,
  name: string,
): Promise<{ readonly spec: Spec; readonly etag: string | undefined }> {
  const { value, etag } = await readTagged(route, { name });
  return { spec: value.spec as Spec, etag };
}
