// SPDX-License-Identifier: GPL-2.0-or-later
import { ApiError } from "../live/api.ts";
import type { Call } from "../live/calls.ts";

const PAUSE_MS = 10_000;

/** Repeats a change while a backup or similar work has its VM. Only operations wait on the server. */
export function repeatedWhileBusy<Result>(change: Call<Result>): Call<Result> {
  return {
    ...change,
    async send(report) {
      for (;;) {
        try {
          return await change.send(report);
        } catch (error) {
          if (!(error instanceof ApiError) || error.code !== "vm_busy") throw error;
          report(`${error.message}; waiting`);
          await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
        }
      }
    },
  };
}
