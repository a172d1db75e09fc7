// SPDX-License-Identifier: GPL-2.0-or-later
import { dependentSteps } from "../support/dependent_steps.ts";
import { KernelHosts } from "./support/kernel_hosts.ts";
import { LUN_STEPS } from "./support/lun_steps.ts";
import { VOLUME_STEPS } from "./support/volume_steps.ts";

Deno.test("two hosts with Debian's kernel share LUNs, fence them, and carve volumes out of one", async (t) => {
  await using hosts = await KernelHosts.boot();
  await hosts.start();
  const step = dependentSteps(t);
  for (const [name, run] of Object.entries({ ...LUN_STEPS, ...VOLUME_STEPS })) {
    await step(name, () => run(hosts));
  }
});
