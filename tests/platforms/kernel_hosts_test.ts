// SPDX-License-Identifier: GPL-2.0-or-later
import { dependentSteps } from "../support/dependent_steps.ts";
import { KernelHosts } from "../long/support/kernel_hosts.ts";
import { LOGIN_STEPS, LUN_STEPS } from "../long/support/lun_steps.ts";
import { ACTIVE_VOLUME_STEPS, POOL_CHANGE_STEPS, POOL_STEPS } from "../long/support/volume_steps.ts";

const STEPS = {
  ...LOGIN_STEPS,
  ...LUN_STEPS,
  ...POOL_STEPS,
  ...ACTIVE_VOLUME_STEPS,
  ...POOL_CHANGE_STEPS,
};

Deno.test("two hosts with Debian's kernel share LUNs, fence them, and carve volumes out of one", async (t) => {
  await using hosts = await KernelHosts.boot();
  await hosts.start();
  const step = dependentSteps(t);
  for (const [name, run] of Object.entries(STEPS)) {
    await step(name, () => run(hosts));
  }
});
