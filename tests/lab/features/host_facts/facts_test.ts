// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../../../scripts/lab/until.ts";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { TestLab } from "../../support/test_lab.ts";

Deno.test("a host reports its versions, NICs and logs", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  await cli.must(
    "virtx vm create --name web --cpu-model maximum --memory 64MiB --disk size=4MiB --smbios oem=PLANTED --start",
  );

  // A source that is slow to answer is reported as unknown.
  const facts = await until("all facts", async () => {
    const { facts } = JSON.parse(await cli.must("virtx host get virt1 -o json"));
    return facts?.unknown.length === 0 ? facts : undefined;
  }, 60_000);
  assert.equal(`${facts.kernel}\n${facts.libvirt}\n`, await cli.must("uname -r; virsh --version"));
  assert.ok(JSON.stringify(facts.nics).includes(cli.host.address));
  assert.deepEqual(facts.outdated, []);

  assert.match(await cli.must("virtx host log virt1"), /VM created/);
  const log = await cli.must("virtx vm qemu-log web");
  assert.match(log, /starting up libvirt/);
  assert.doesNotMatch(log, /PLANTED/);
});
