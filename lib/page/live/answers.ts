// SPDX-License-Identifier: GPL-2.0-or-later
import { useEffect, useState } from "preact/hooks";
import type { AnswerOf, InputOf, Route } from "../../client/routes.ts";
import { inBackground } from "../../std/background.ts";
import { delay } from "../../std/delay.ts";
import { ask, messageOf } from "./api.ts";
import { cluster } from "./store.ts";

/** What has been fetched. Both fields are undefined until the first answer. */
export interface Answer<T> {
  readonly value?: T;
  /** Why the latest attempt has failed. There is no value then, since the old one may be wrong. */
  readonly error?: string;
  /** Whether the value is that of an earlier question. */
  readonly isOutdated?: boolean;
}

export interface AnswerOptions {
  /** For measurements, of which no event tells. Nothing is fetched while the tab is hidden. */
  readonly everyMs?: number;
  /** The pause before it is fetched, so that not each typed letter makes a request. */
  readonly afterMs?: number;
}

/**
 * Fetches what the lists do not have: at first, whenever the question changes, and after a lost connection.
 * @param question all that the answer depends on. Undefined if nothing is to be fetched
 */
export function useAnswer<T>(
  question: unknown,
  fetch: (signal: AbortSignal) => Promise<T>,
  { everyMs, afterMs = 0 }: AnswerOptions = {},
): Answer<T> {
  const key = question === undefined ? undefined : JSON.stringify(question);
  const [answer, setAnswer] = useState<Answer<T> & { readonly key?: string }>({});
  useEffect(() => {
    if (key === undefined) return setAnswer({});
    if (!cluster.isLive) return;
    const ended = new AbortController();
    const { signal } = ended;
    const repeat = async () => {
      for (await delay(afterMs, signal);; await delay(everyMs, signal)) {
        while (everyMs !== undefined && document.hidden) await delay(500, signal);
        const next = await fetch(signal).then(
          (value) => ({ value }),
          (error) => ({ error: messageOf(error) }),
        );
        if (!signal.aborted) setAnswer({ ...next, key });
        if (everyMs === undefined) return;
      }
    };
    inBackground(repeat().catch(() => {})); // only the pauses fail, when it has ended
    return () => ended.abort();
  }, [key, cluster.epoch, cluster.isLive]);
  return key === undefined ? {} : { ...answer, isOutdated: answer.key !== key };
}

/** The same for the answer of a route. @param input undefined if nothing is to be fetched */
export function useJson<R extends Route>(
  route: R,
  input: InputOf<R> | undefined,
  options?: AnswerOptions,
): Answer<AnswerOf<R>> {
  return useAnswer(
    input && [route, input],
    (signal) => ask<Route>(route, { ...input as object, signal }) as Promise<AnswerOf<R>>,
    options,
  );
}
