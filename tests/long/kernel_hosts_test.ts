// SPDX-License-Identifier: GPL-2.0-or-later
import { dependentSteps } from "../support/dependent_steps.ts";
import { KernelHosts } from "./support/kernel_hosts.ts";
import { LOGIN_STEPS, LUN_STEPS } from "./support/lun_steps.ts";
import { ACTIVE_VOLUME_STEPS, POOL_CHANGE_STEPS, POOL_STEPS } from "./support/volume_steps.ts";
import { hasTurn } from "../support/walk_length.ts";

const STEPS = {
  ...LOGIN_STEPS,
  ...hasTurn(0, 3) ? LUN_STEPS : {},
  ...POOL_STEPS,
  ...hasTurn(1, 3) ? ACTIVE_VOLUME_STEPS : {},
  ...hasTurn(2, 3) ? POOL_CHANGE_STEPS : {},
};

Deno.test("two hosts with Debian's kernel share LUNs, fence them, and carve volumes out of one", async (t) => {
  await using hosts = await KernelHosts.boot();
  await hosts.start();
  const step = dependentSteps(t);
  for (const [name, run] of Object.entries(STEPS)) {
    await step(name, () => run(hosts));
  }
});
