// SPDX-License-Identifier: GPL-2.0-or-later
import type { CliHost } from "../../lab/support/cli_host.ts";

/**
 * Lets processes run for a tenth of each second, until disposed. A guest whose firmware waits for its disk
 * would keep a core busy.
 */
export async function throttle(cli: CliHost, pids: string): Promise<AsyncDisposable> {
  await cli.must("touch /run/throttle");
  await cli.must(`pids="${pids}"
    while [ -e /run/throttle ]; do
      kill -STOP $pids; sleep 0.9; kill -CONT $pids; sleep 0.1
    done &>/dev/null </dev/null &`);
  return { [Symbol.asyncDispose]: async () => void await cli.must("rm /run/throttle") };
}
