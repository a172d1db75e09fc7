// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * A program for the network of a lab host. It sends a user event for each line of its standard input, and
 * prints the name and the time of each event that it gets from the agent. Its argument is the file with the
 * key of the agent's RPC, which only a secured host has.
 */
import { inBackground } from "../../../lib/std/background.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { readIfAny } from "../../../lib/posix/read_if_any.ts";
import { SerfAgent } from "../../../lib/serf/agent.ts";
import { SERF_RPC } from "../../lab/services.ts";
import { print } from "../../progress.ts";
import { wallClock } from "./wall_clock.ts";

async function main(): Promise<void> {
  const authKey = (await readIfAny(Deno.args[0] ?? ""))?.trim();
  await using agent = await SerfAgent.open({
    address: SERF_RPC,
    ...(authKey && { authKey }),
    log: silentLogger,
  });
  print("ready\n");
  inBackground(report(agent));
  for await (const text of Deno.stdin.readable.pipeThrough(new TextDecoderStream())) {
    for (const name of text.split("\n")) {
      if (name === "") continue;
      const at = wallClock();
      await agent.userEvent(name, new Uint8Array(64));
      print(`sent ${name} ${at}\n`);
    }
  }
}

async function report(agent: SerfAgent): Promise<void> {
  for await (const event of agent.events) {
    if (event.kind === "user") print(`heard ${event.name} ${wallClock()}\n`);
  }
}

if (import.meta.main) await main();
