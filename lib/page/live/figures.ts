// SPDX-License-Identifier: GPL-2.0-or-later
import type { AnswerOf, Route } from "../../client/routes.ts";
import type { HostFigures } from "../../model/api.gen.ts";
import { useAnswer } from "./answers.ts";
import { ask } from "./api.ts";
import { cluster } from "./store.ts";

/** Hosts take a sample every 15 s. */
export const FIGURES_MS = 15_000;
/** A host that has just died must not keep the browser's few connections. */
const PARALLEL = 2, PATIENCE_MS = 4_000;

/**
 * The present figures of the hosts that a screen shows. Returns a function that finds those of a host, or
 * undefined if it does not tell any now.
 */
export function useFigures(hosts: readonly string[]): (host: string) => HostFigures | undefined {
  return useOfHosts(hosts, "GET /hosts/{uuid}/figures");
}

/** The same for the IP addresses of their guests. */
export function useAddresses(hosts: readonly string[]) {
  return useOfHosts(hosts, "GET /hosts/{uuid}/addresses");
}

function useOfHosts<R extends Route & `GET /hosts/{uuid}/${string}`>(
  hosts: readonly string[],
  route: R,
): (host: string) => AnswerOf<R> | undefined {
  const asked = [...new Set(hosts)].filter((host) => cluster.answers(host)).sort();
  const { value } = useAnswer(asked, async (ended) => {
    const answers = new Map<string, AnswerOf<R> | undefined>();
    // Loaded on demand, to keep the first screen small.
    const { forEachConcurrently } = await import("../../std/concurrently.ts");
    await forEachConcurrently(PARALLEL, asked, async (host) => {
      const signal = AbortSignal.any([ended, AbortSignal.timeout(PATIENCE_MS)]);
      const answer = ask<Route>(route, { uuid: host, signal }) as Promise<AnswerOf<R>>;
      answers.set(host, await answer.catch(() => undefined));
    });
    return answers;
  }, { everyMs: FIGURES_MS, afterMs: 100 });
  return (host) => cluster.answers(host) ? value?.get(host) : undefined;
}
