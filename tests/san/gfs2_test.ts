// SPDX-License-Identifier: GPL-2.0-or-later
import { TestLab } from "../lab/support/test_lab.ts";
import { StockHost } from "../stock/support/stock_host.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { startBmcs } from "./support/gfs2_site.ts";
import { GFS2_STEPS } from "./support/gfs2_steps.ts";

Deno.test("GFS2 holds /vms of two emulated hosts that share only a disk", async (t) => {
  // init and join issue the certificates.
  await using test = await TestLab.up({ hosts: 2, real: true, platform: "san", certified: false });
  await using held = new AsyncDisposableStack();
  await using one = await StockHost.connect(test.host(1));
  await using two = await StockHost.connect(test.host(2));
  const site = { lab: test.lab, one, two, bmcs: await startBmcs(test.lab, held) };
  const step = dependentSteps(t);
  for (const [name, run] of Object.entries(GFS2_STEPS)) {
    await step(name, () => one.explaining(() => run(site)));
  }
});
