// SPDX-License-Identifier: GPL-2.0-or-later
import { KernelGuest } from "../../../../scripts/kernel_guest/guest.ts";
import { firewallSteps } from "../../../support/network/firewall_steps.ts";
import { toolSteps } from "../../../support/network/tool_steps.ts";
import { privateMachine, WiredHosts } from "../../../support/network/wired_hosts.ts";
import { testsInTurn } from "../../../support/walk_length.ts";

const test = testsInTurn(3);

test("rules and forwards on this machine's kernel", async (t) => {
  await using machine = await privateMachine();
  await firewallSteps(t, await WiredHosts.on(machine));
});

test("rules in spite of other programs", async (t) => {
  await using machine = await privateMachine();
  await toolSteps(t, await WiredHosts.on(machine));
});

test("rules and forwards on Debian's kernel", async (t) => {
  await using guest = await KernelGuest.boot({ name: "switch", clockSlowdown: 4 });
  await firewallSteps(t, await WiredHosts.on(guest));
});
