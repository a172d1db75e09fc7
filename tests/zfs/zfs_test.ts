// SPDX-License-Identifier: GPL-2.0-or-later
import { TestLab } from "../lab/support/test_lab.ts";
import { StockHost } from "../stock/support/stock_host.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { ZFS_STEPS } from "./support/zfs_steps.ts";

Deno.test("ZFS holds /vms and a pool of an emulated Debian 13", async (t) => {
  // A single server needs no certificate.
  await using test = await TestLab.up({ hosts: 1, real: true, platform: "zfs", certified: false });
  await using one = await StockHost.connect(test.host());
  const step = dependentSteps(t);
  for (const [name, run] of Object.entries(ZFS_STEPS)) {
    await step(name, () => one.explaining(() => run({ lab: test.lab, one })));
  }
});
