// SPDX-License-Identifier: GPL-2.0-or-later
import { connectionSteps } from "../../../support/network/connection_steps.ts";
import { privateMachine, WiredHosts } from "../../../support/network/wired_hosts.ts";

Deno.test("open connections on this machine's kernel", async (t) => {
  await using machine = await privateMachine();
  await connectionSteps(t, await WiredHosts.on(machine));
});
