// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { Workspace } from "../../../support/opentofu.ts";
import { KernelHosts, POOL_LUN, PORTAL, TARGET } from "../../../long/support/kernel_hosts.ts";

Deno.test("OpenTofu manages an LVM pool", async (t) => {
  const step = dependentSteps(t);
  await using hosts = await KernelHosts.boot();
  await hosts.start();
  const { one, directory } = hosts;
  await hosts.addLun(POOL_LUN);
  await one.virtx(`storage iscsi login ${PORTAL} ${TARGET}`);
  await one.shows("storage list", new RegExp(`wwn-0x${POOL_LUN.name} .*virt1, virt2`));
  const tofu = await Workspace.local(`${directory}/site`, one.url);

  await step("it is made from a LUN, and the second plan is empty", async () => {
    await tofu.write(`resource "virtx_pool" "san" {\n name = "san"\n lun = "${POOL_LUN.name}"\n}`, "site.tf");
    assert.deepEqual(await tofu.apply(), ["create virtx_pool.san"]);
    assert.equal((await tofu.state())["virtx_pool.san"].path, "/dev/virtxd.san");
    await tofu.assertNoChanges();
  });

  await step("destroy leaves an ordinary LUN", async () => {
    await tofu.must("tofu destroy -auto-approve");
    await one.shows("storage list", new RegExp(`${POOL_LUN.name} +ok +lun`));
  });
});
