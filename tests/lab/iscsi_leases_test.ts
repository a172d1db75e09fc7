// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { IscsiTarget } from "../../scripts/lab/iscsi_target.ts";
import { CliHost } from "./support/cli_host.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { untilJoined } from "./support/leased_lab.ts";
import { TestLab } from "./support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";

Deno.test("under leases an iSCSI disk goes to any host, and to one at a time", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  const [one, two] = [lab.host(1), lab.host(2)];
  const target = await IscsiTarget.start(one, { luns: [{ number: 1, mib: 8 }] });
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster);
  await untilJoined(cluster);
  const step = dependentSteps(t);
  await cli.must(`virtx storage allow 'iscsi://${target.portal}/*/*'`);
  const small = "--cpu-model maximum --memory 64MiB";
  const vm = (await cli.must(`virtx vm create --name db ${small} --host virt1 -q --disk ${target.url(1)}`))
    .trim();
  const twin = crypto.randomUUID();

  await step("it migrates live although no host is named, and its lease goes with it", async () => {
    await cli.must("virtx vm start db");
    await cli.must("virtx vm migrate db --host virt2");
    await cluster.agreed();
    const leases = await cli.must("virtx lease list");
    assert.match(leases, /\bdb\b.*\bvirt2\b/);
    assert.doesNotMatch(leases, /\bdb\b.*\bvirt1\b/);
  });

  await step("a copy of the VM starts neither by virtxd nor by virsh", async () => {
    const xml = (await two.exec(["virsh", "dumpxml", "--inactive", vm]))
      .replace(`<uuid>${vm}`, `<uuid>${twin}`).replace(`<name>${vm}`, `<name>${twin}`)
      .replace("<title>db<", "<title>twin<")
      .replace(new RegExp(`<lease>(?:(?!</lease>)[^])*<key>${vm}[^]*?</lease>`), "");
    await one.exec(["virsh", "define", "/dev/stdin"], { stdin: xml });
    await assert.rejects(one.exec(["virsh", "start", twin]), /Failed to acquire lock/);
    await cli.must(`virtx vm register ${twin} --host virt1 --yes`);
    await cluster.agreed();
    const { code, stderr } = await cli.sh("virtx vm start twin");
    assert.notEqual(code, 0);
    assert.match(stderr.replace(/\s+/g, " "), /VM "db" \(\S+\) of host virt2|host virt2 holds lease/);
    assert.equal((await one.status()).guests, 0);
    await cli.must("virtx vm delete twin --yes");
  });

  await step("the deletion of the copy has left the lease to the VM, which migrates back", async () => {
    await cli.must("virtx vm migrate db --host virt1");
    await cli.must("virtx vm kill db --yes");
    await cli.must("virtx vm start db");
  });
});
