// SPDX-License-Identifier: GPL-2.0-or-later
import { KernelGuest } from "../../../../scripts/kernel_guest/guest.ts";
import { connectionSteps } from "../../../support/network/connection_steps.ts";
import { WiredHosts } from "../../../support/network/wired_hosts.ts";

Deno.test("open connections on Debian's kernel", async (t) => {
  await using guest = await KernelGuest.boot({ name: "switch", clockSlowdown: 4 });
  await connectionSteps(t, await WiredHosts.on(guest));
});
