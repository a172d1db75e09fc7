// SPDX-License-Identifier: GPL-2.0-or-later
import { dependentSteps } from "../support/dependent_steps.ts";
import { KernelHosts } from "./support/kernel_hosts.ts";
import { NFS_HOSTS, startOnNfs } from "./support/nfs_hosts.ts";
import { OWNERSHIP_STEPS, START_STEPS, SURVIVOR_STEPS } from "./support/nfs_steps.ts";
import { hasTurn } from "../support/walk_length.ts";

const STEPS = {
  ...START_STEPS,
  ...hasTurn(0, 2) ? OWNERSHIP_STEPS : {},
  ...hasTurn(1, 2) ? SURVIVOR_STEPS : {},
};

Deno.test("two hosts with Debian's kernel run virtxd, sanlock and libvirt on the kernel's NFS", async (t) => {
  await using hosts = await KernelHosts.boot(NFS_HOSTS);
  await startOnNfs(hosts);
  const step = dependentSteps(t);
  for (const [name, run] of Object.entries(STEPS)) await step(name, () => run(hosts));
});
