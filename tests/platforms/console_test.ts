// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CONSOLE_PROTOCOL, consolePath } from "../../lib/http/console_protocol.ts";
import { WebSocketClient } from "../../lib/http/websocket_client.ts";
import { Runstate } from "../../lib/model/enums.ts";
import { until } from "../../scripts/lab/until.ts";
import { Scene, User } from "../lab/support/console_scene.ts";
import { residentMiB } from "../support/resident_memory.ts";

/** Lines of 9 bytes that make 9 MiB: more than what lies between a guest and its user can hold. */
const LINES = 1_048_576;

Deno.test("a client that does not read is disconnected; memory does not grow, and the guest continues", async () => {
  await using scene = await Scene.up();
  const { cluster } = scene;
  const daemon = cluster.daemon(1);
  await daemon.until(scene.vm, Runstate.running);
  const socket = await until("a console", async () => {
    const answer = await WebSocketClient.open({
      to: { path: daemon.socket ?? "" },
      authority: "localhost",
      path: consolePath(scene.vm, { force: false }),
      protocol: CONSOLE_PROTOCOL,
      headers: new Headers(),
      timeoutMs: 10_000,
      what: "Cannot open the console",
    });
    return answer instanceof WebSocketClient ? answer : undefined;
  }, 30_000);
  const rss = () => residentMiB(daemon.process.pid);
  const before = await rss();
  await socket.send(new TextEncoder().encode(`\ncount ${LINES}\n`));
  const ended = async () => {
    const line = /console ended.*/.exec(daemon.process.output)?.[0];
    // It answers no pings, so it has to type, or it is disconnected before the buffers are full.
    if (line === undefined) await socket.send(new TextEncoder().encode("\n"));
    return line;
  };
  assert.match(await until("the console to end", ended, 900_000, 2_000), /4003/);
  const grown = await rss() - before;
  assert.ok(grown < 24, `${grown} MiB`);
  socket.abandon("it was cut off");
  const user = await until("a console", () => User.at(scene, 2).catch(() => undefined), 30_000);
  await user.send("");
  await user.send("say all along");
  // A search through all of the guest's lines would make this client too slow as well.
  while (!(await user.expect(/^[^]*\n/)).includes("guest says: all along"));
  user.line.close();
});
