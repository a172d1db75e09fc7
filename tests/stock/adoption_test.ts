// SPDX-License-Identifier: GPL-2.0-or-later
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { ADOPTION_STEPS, oldVm } from "./support/adoption.ts";
import { StockHost } from "./support/stock_host.ts";

Deno.test("a stock Debian 12 with AppArmor and systemd is adopted in place", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, bare: true, real: true });
  await using host = await StockHost.connect(lab.host());
  const vm = oldVm(host);
  const step = dependentSteps(t);
  for (const [name, run] of Object.entries(ADOPTION_STEPS)) {
    await step(name, () => host.explaining(() => run(vm)));
  }
});
