// SPDX-License-Identifier: GPL-2.0-or-later
/** What tests/unit/cli/apply cannot show: several hosts, running guests, leases and HA. */
import assert from "node:assert/strict";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";

Deno.test("apply converges in one run, as every host sees it", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, watchdog: true, certified: false });
  await using cluster = await LabCluster.start(lab, { args: ["--lease-io-timeout", "5"] });
  await untilJoined(cluster, [1, 2]);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const vm = (name: string, more: object = {}): object => ({
    name,
    state: "running",
    ha: { class: "home" },
    cpus: { model: "maximum" },
    memory: "64MiB",
    disks: [{ size: "1MiB" }],
    custom: { "virtx.anti-affinity": "web" },
    ...more,
  });
  const converge = async (...objects: object[]): Promise<void> => {
    const files = JSON.stringify([{ kind: "stack", name: "shop" }, ...objects]);
    const apply = `echo '${files}' | virtx apply - --prune --yes --force-after 1s -o json`;
    assert.notEqual(await one.must(apply), "[]\n");
    assert.equal(await one.must(`${apply} --dry-run`), "[]\n");
    await two.shows(`${apply} --dry-run`, /^\[\]$/m);
  };

  await t.step("new VMs are placed apart, started and protected", async () => {
    await converge(vm("a"), vm("b"));
    const hosts = await one.must("virtx vm list -l state=running -o 'template={host}' | sort");
    assert.equal(hosts, "virt1\nvirt2\n");
    assert.equal(JSON.parse(await one.must("virtx ha status -o json")).vms.length, 2);
  });

  await t.step("running guests get disks and another policy", async () => {
    const more = {
      disks: [{ size: "2MiB" }, { size: "3MiB" }],
      memory: "96MiB",
      ha: { class: "home", priority: 5 },
    };
    await converge(vm("a", more), vm("b", more));
  });

  await t.step("an export has no differences, also after a snapshot", async () => {
    await one.must("virtx export files && virtx snapshot create a s && virtx apply files --dry-run");
  });

  await t.step("one VM is stopped and changed, and a protected one is pruned", async () => {
    await converge(vm("b", { disks: [{ size: "2MiB" }], state: "stopped", ha: false }));
    assert.equal(await one.must("virtx vm list -o 'template={name} {state}'"), "b poweroff\n");
    assert.deepEqual(JSON.parse(await one.must("virtx ha status -o json")).vms, []);
    await one.must("virtx trash restore a");
  });
});
