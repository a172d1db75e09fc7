// SPDX-License-Identifier: GPL-2.0-or-later
import { VirtxError } from "../../model/error.ts";
import { monotonicS } from "../../posix/monotonic.ts";
import { openLibc } from "../../posix/open_libc.ts";
import { cString } from "../../posix/symbols.ts";
import { once } from "../../std/once.ts";
import { settlesWithin } from "../../std/timeout.ts";

/** From <wdmd.h>. Each returns a negative errno if it fails. */
const SYMBOLS = {
  wdmd_connect: { parameters: [], result: "i32" },
  wdmd_register: { parameters: ["i32", "buffer"], result: "i32" },
  // wdmd does not stop for SIGTERM while a client has set this.
  wdmd_refcount_set: { parameters: ["i32"], result: "i32" },
  // (int con, uint64_t renewal_time, uint64_t expire_time)
  wdmd_test_live: { parameters: ["i32", "u64", "u64"], result: "i32" },
  // (int con, int *test_interval, int *fire_timeout, uint64_t *last_keepalive)
  wdmd_status: { parameters: ["i32", "buffer", "buffer", "buffer"], result: "i32", nonblocking: true },
} as const satisfies Deno.ForeignLibraryInterface;

const ANSWER_MS = 5_000;

const library = once(() => Deno.dlopen("libwdmd.so.1", SYMBOLS).symbols);

/**
 * An expiry of our own at wdmd, which resets the host one watchdog timeout after it. If this process dies,
 * nobody can move or clear it.
 */
export class WatchdogExpiry {
  #connection: number | undefined;

  /** Resolves once wdmd has it. @throws VirtxError unavailable */
  async set(expiresAtS: number): Promise<void> {
    const wdmd = library();
    const connection = this.#connection ??= succeeded(wdmd.wdmd_connect());
    succeeded(wdmd.wdmd_register(connection, cString("virtxd-hold")));
    succeeded(wdmd.wdmd_refcount_set(connection));
    succeeded(
      wdmd.wdmd_test_live(connection, BigInt(Math.floor(monotonicS())), BigInt(Math.floor(expiresAtS))),
    );
    const answer = caughtUp(connection);
    if (!await settlesWithin(ANSWER_MS, answer)) throw new VirtxError("unavailable", "wdmd does not answer");
    succeeded(await answer);
  }

  async clear(): Promise<void> {
    const connection = this.#connection;
    if (connection === undefined) return;
    this.#connection = undefined;
    library().wdmd_test_live(connection, 0n, 0n);
    // wdmd drops a client as soon as it sees it hang up, even if there is more to read.
    await caughtUp(connection);
    using libc = openLibc({ close: { parameters: ["i32"], result: "i32" } });
    libc.symbols.close(connection);
  }
}

/** Only this call has an answer. wdmd handles a client's calls in their order. */
function caughtUp(connection: number): Promise<number> {
  return library().wdmd_status(connection, new Int32Array(1), new Int32Array(1), new BigUint64Array(1));
}

function succeeded(result: number): number {
  if (result >= 0) return result;
  throw new VirtxError("unavailable", `wdmd cannot be reached (errno ${-result})`);
}
