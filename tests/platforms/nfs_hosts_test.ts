// SPDX-License-Identifier: GPL-2.0-or-later
import { dependentSteps } from "../support/dependent_steps.ts";
import { KernelHosts } from "../long/support/kernel_hosts.ts";
import { NFS_HOSTS, startOnNfs } from "../long/support/nfs_hosts.ts";
import { OWNERSHIP_STEPS, START_STEPS, SURVIVOR_STEPS } from "../long/support/nfs_steps.ts";

const STEPS = {
  ...START_STEPS,
  ...OWNERSHIP_STEPS,
  ...SURVIVOR_STEPS,
};

Deno.test("two hosts with Debian's kernel run virtxd, sanlock and libvirt on the kernel's NFS", async (t) => {
  await using hosts = await KernelHosts.boot(NFS_HOSTS);
  await startOnNfs(hosts);
  const step = dependentSteps(t);
  for (const [name, run] of Object.entries(STEPS)) await step(name, () => run(hosts));
});
