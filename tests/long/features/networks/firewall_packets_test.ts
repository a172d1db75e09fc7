// SPDX-License-Identifier: GPL-2.0-or-later
import { firewallSteps } from "../../../support/network/firewall_steps.ts";
import { toolSteps } from "../../../support/network/tool_steps.ts";
import { privateMachine, WiredHosts } from "../../../support/network/wired_hosts.ts";

Deno.test("rules and forwards on this machine's kernel", async (t) => {
  await using machine = await privateMachine();
  await firewallSteps(t, await WiredHosts.on(machine));
});

Deno.test("rules in spite of other programs", async (t) => {
  await using machine = await privateMachine();
  await toolSteps(t, await WiredHosts.on(machine));
});
