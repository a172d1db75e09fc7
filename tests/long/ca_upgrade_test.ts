// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { EXECUTABLE } from "../../scripts/executable.ts";
import { losePackets } from "../../scripts/lab/faults/packets.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { ageCertificates } from "../lab/support/secured_hosts.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { answersToken, eventually, get, must, PKI, seesHolders } from "./support/administrator.ts";
import { versionBefore } from "./support/version_before.ts";

const VIRTXD = "/usr/local/bin/virtxd";
/** The last release with a single CA host. */
const RELEASE = "db10169b";

async function upgrade(host: LabHost): Promise<void> {
  await host.install(EXECUTABLE, `${VIRTXD}.new`);
  await must(host, `mv ${VIRTXD}.new ${VIRTXD}; systemctl restart virtxd`);
  await eventually(host, get("/readyz"), /"ready":true/);
}

Deno.test("an existing cluster shares its CA, and returns after three months", async (t) => {
  const step = dependentSteps(t);
  const release = await versionBefore(RELEASE);
  await using lab = await TestLab.up({
    hosts: 3,
    secure: true,
    async prepare(host) {
      await host.install(release, VIRTXD);
      await must(host, `mkdir -p /etc/virtxd; echo 'domain-type = "qemu"' >/etc/virtxd/virtxd.toml`);
    },
  });
  const [one, two, three] = [lab.host(1), lab.host(2), lab.host(3)];
  let token = "";

  await step("an upgraded host works with the old CA host", async () => {
    await upgrade(two);
    await seesHolders(two, ["virt1 ready"]);
    token = await must(two, "virtx token create ci");
    await must(two, "virtx host invite; echo first-password | virtx secret set pw --cloud-init password");
    await assert.rejects(must(two, "virtx ca set --auto"), /upgrade .*virt1/);
  });

  await step("doctor names the command, which leaves old hosts out", async () => {
    await upgrade(one);
    await eventually(one, "virtxd doctor", /only virt1 holds the cluster CA\s.*virtx ca set --auto/);
    await assert.rejects(must(two, "virtx ca set virt1 virt3"), /virt3 runs an earlier version/);
    assert.match(await must(two, "virtx ca set --auto"), /^CA holders +virt1, virt2$/m);
    await must(one, "virtx ca set virt1 virt2");
  });

  await step("an old host uses the second holder while the first is dead", async () => {
    await one.crash();
    await seesHolders(two, ["virt1 down", "virt2 ready"]);
    await eventually(three, "virtx token revoke ci");
    await answersToken(three, token, 401);
    await must(three, "virtx host invite; echo next-password | virtx secret set pw --cloud-init password");
    await upgrade(three);
    await must(three, "virtx vm create --name web --memory 64MiB --disk size=1MiB --host virt3");
  });

  await step("without any holder, a host says what to do", async () => {
    await two.crash();
    await eventually(three, "virtx cluster status", /no CA holder is up \(virt1.* virt2\)/);
    await assert.rejects(must(three, "virtx token create ci"), /virtxd init --restore/);
  });

  await step("after three months, the holders return, and list a host that cannot reach them", async () => {
    await three.crash();
    for (const host of [one, two, three]) await ageCertificates(host, one, 90);
    for (const host of [one, two]) await lab.lab.boot(host);
    await using _ = await losePackets({ from: [three], to: [one, two], port: 8080 });
    await lab.lab.boot(three);
    await seesHolders(one, ["virt1 ready", "virt2 ready"]);
    await answersToken(one, token, 401);
    await eventually(two, "virtx cluster status", /virt3: its certificate expired on/);
    assert.match(await must(two, "virtx host list"), /virt3/);
  });

  await step("that host returns by itself, and its VM migrates", async () => {
    for (const host of [three, two, one]) await eventually(host, "virtx cluster status");
    await must(
      one,
      "virtx vm start web --host virt3; virtx vm migrate web --host virt1; virtx vm kill web --yes",
    );
  });

  await step("an administrator moves the CA", async () => {
    await must(one, "virtx ca set virt2 virt3");
    await eventually(one, `test ! -e ${PKI}/authority.pem`);
    await eventually(one, get("/cluster/recertification"), /"phase":"trust"/);
    await must(one, "virtx token create after");
  });
});
