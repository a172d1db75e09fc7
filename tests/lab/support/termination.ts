// SPDX-License-Identifier: GPL-2.0-or-later
import { inBackground } from "../../../lib/std/background.ts";

const SIGTERM_EXIT_CODE = 143;

/** A signal concerns the whole process, so its cleanups are kept in one place. */
const cleanups = new Set<() => Promise<void>>();

/** Until it is disposed, SIGTERM runs the cleanup. The process ends once all cleanups have ended. */
export function cleanUpAtSigterm(cleanup: () => Promise<void>): Disposable {
  if (cleanups.size === 0) Deno.addSignalListener("SIGTERM", terminate);
  cleanups.add(cleanup);
  return {
    [Symbol.dispose]() {
      if (cleanups.delete(cleanup) && cleanups.size === 0) Deno.removeSignalListener("SIGTERM", terminate);
    },
  };
}

function terminate(): void {
  const running = [...cleanups].map((cleanup) => cleanup());
  inBackground(Promise.allSettled(running).then(() => Deno.exit(SIGTERM_EXIT_CODE)));
}
