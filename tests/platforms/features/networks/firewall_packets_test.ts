// SPDX-License-Identifier: GPL-2.0-or-later
import { KernelGuest } from "../../../../scripts/kernel_guest/guest.ts";
import { firewallSteps } from "../../../support/network/firewall_steps.ts";
import { WiredHosts } from "../../../support/network/wired_hosts.ts";

Deno.test("rules and forwards on Debian's kernel", async (t) => {
  await using guest = await KernelGuest.boot({ name: "switch", clockSlowdown: 4 });
  await firewallSteps(t, await WiredHosts.on(guest));
});
