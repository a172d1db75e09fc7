// SPDX-License-Identifier: GPL-2.0-or-later
import { sanitize } from "../cli/output/sanitize.ts";
import { Cluster } from "../client/cluster.ts";
import { DEFAULT_ENDPOINTS } from "../client/endpoint.ts";
import { Server } from "../client/server.ts";
import { VirtxError } from "../model/error.ts";
import { delay } from "../std/delay.ts";
import type { Done, Report } from "../setup/report.ts";

/** A host that has just started refuses some things for a while. So many attempts wait for that. */
const ATTEMPTS = 15, AGAIN_MS = 2_000;

/** Does work with virtxd on this host. */
export async function withLocalCluster<T>(work: (cluster: Cluster) => Promise<T>): Promise<T> {
  using server = new Server({
    endpoints: DEFAULT_ENDPOINTS,
    signal: new AbortController().signal,
    headers: {},
  });
  return await work(new Cluster(server));
}

/** Does one step that may be repeated, and prints how it has ended. Returns whether it has worked. */
export async function attempt(
  report: Report,
  done: Done,
  thing: string,
  step: () => Promise<unknown>,
): Promise<boolean> {
  for (let left = ATTEMPTS;; left--) {
    try {
      await step();
      report.step(done, sanitize(thing));
      return true;
    } catch (error) {
      if (!(error instanceof VirtxError)) throw error;
      if (error.kind === "unavailable" && left > 0) await delay(AGAIN_MS);
      else {
        report.step("failed", sanitize(`${thing}: ${error.message}`));
        return false;
      }
    }
  }
}
