// SPDX-License-Identifier: GPL-2.0-or-later
import { forEachConcurrently } from "../../std/concurrently.ts";
import { listed } from "../../std/listed.ts";
import { ApiError, messageOf } from "../live/api.ts";
import type { Call } from "../live/calls.ts";
import { cluster } from "../live/store.ts";

/** Makes a call for each host, and then names those on which it failed. Bad input ends it at once. */
export function onHosts(hosts: readonly string[], parallel: number, callFor: (uuid: string) => Call): Call {
  return {
    async send(report) {
      const failures: string[] = [];
      await forEachConcurrently(parallel, hosts, async (uuid) => {
        report(`Asking ${cluster.hostName(uuid)}…`);
        await callFor(uuid).send(report).catch((error) => {
          if (error instanceof ApiError && error.issues.length > 0) throw error;
          failures.push(`${cluster.hostName(uuid)} (${messageOf(error)})`);
        });
      });
      if (failures.length > 0) throw new Error(`It failed on ${listed(failures.sort())}`);
      return { result: undefined };
    },
  };
}
