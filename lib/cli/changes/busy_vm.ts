// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { delay } from "../../std/delay.ts";
import type { Context } from "../core/command.ts";
import { sanitize } from "../output/sanitize.ts";

const FIRST_PAUSE_MS = 500;

/**
 * Repeats a request while a backup or similar work has its VM. It is for requests that are not operations:
 * on the server, they could neither report that they wait nor be cancelled.
 */
export async function repeatWhileBusy<T>(context: Context, request: () => Promise<T>): Promise<T> {
  for (let attempt = 0;; attempt++) {
    try {
      return await request();
    } catch (error) {
      if (!(error instanceof VirtxError) || error.code !== "vm_busy" || !error.retryAfterS) throw error;
      if (attempt === 0 && !context.options.quiet) context.err.line(sanitize(`${error.message}; waiting`));
      await delay(Math.min(FIRST_PAUSE_MS * 2 ** attempt, 1_000 * error.retryAfterS), context.signal);
    }
  }
}
