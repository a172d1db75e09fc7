// SPDX-License-Identifier: GPL-2.0-or-later
import { awaitedLater } from "../../lib/std/background.ts";
import { until } from "./until.ts";

/**
 * Runs a server beside the labs until it is disposed, or this process dies.
 * @param listens waits until this TCP address accepts connections
 */
export async function startServer(
  argv: readonly string[],
  listens?: Deno.ConnectOptions,
): Promise<AsyncDisposable> {
  const args = ["--pdeathsig", "KILL", ...argv];
  const child = new Deno.Command("setpriv", { args, stdin: "null", stdout: "null", stderr: "piped" }).spawn();
  let said: string | undefined;
  const ended = awaitedLater(child.output().then(({ stderr }) => said = new TextDecoder().decode(stderr)));
  await using held = new AsyncDisposableStack();
  held.defer(async () => {
    if (said === undefined) child.kill("SIGKILL");
    await ended;
  });
  await until(
    `${argv[0]} to listen`,
    async () => {
      if (said !== undefined) throw new Error(`${argv[0]} has ended: ${said}`);
      using connection = listens && await Deno.connect(listens).catch(() => undefined);
      return !listens || connection ? true : undefined;
    },
    300_000,
    200,
  );
  return held.move();
}
