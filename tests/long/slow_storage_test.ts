// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { delay } from "../../lib/std/delay.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { FuseStorage } from "../lab/support/fuse_storage.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";

/** Longer than a look at a VM waits for sizes, and too short to count as a hang. */
const STALL_MS = 3_000;

Deno.test("commands that need the sizes of disks wait for slow storage", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using storage = await FuseStorage.mount(lab.host(1));
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  const stalled = async (line: string) => {
    using stall = new DisposableStack();
    stall.use(storage.hang());
    const [output] = await Promise.all([cli.must(line), delay(STALL_MS).then(() => stall.dispose())]);
    return output;
  };
  await cli.must("virtx vm create --name web --cpu-model maximum --memory 64MiB --disk 2MiB");
  for (const line of ["virtx vm export web", "virtx export"]) {
    const whole = await cli.must(line);
    assert.match(whole, /size: 2MiB/);
    assert.equal(await stalled(line), whole);
  }
  await cli.must("virtx export > /tmp/cluster.yaml");
  await stalled("virtx apply /tmp/cluster.yaml --dry-run");
  await stalled("virtx vm clone web twin");
  await stalled("virtx vm move-disk web disk0.qcow2 /vms/ds/moved.qcow2");
  for (const vm of ["web", "twin"]) assert.match(await cli.must(`virtx vm export ${vm}`), /size: 2MiB/);
});
