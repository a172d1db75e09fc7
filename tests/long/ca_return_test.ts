// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { losePackets } from "../../scripts/lab/faults/packets.ts";
import { ageCertificates } from "../lab/support/secured_hosts.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { answersToken, eventually, get, must, PKI, seesHolders } from "./support/administrator.ts";

Deno.test("a cluster outlasts the loss of its CA holders, and returns after three months", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 3, secure: true });
  const [one, two, three] = [lab.host(1), lab.host(2), lab.host(3)];
  let token = "";

  await step("an administrator chooses two holders", async () => {
    await seesHolders(one, ["virt1 ready", "virt2 ready", "virt3 ready"]);
    await must(one, "virtx ca set virt1 virt2");
    await eventually(three, `test ! -e ${PKI}/authority.pem`);
    await eventually(one, get("/cluster/recertification"), /"phase":"trust"/);
    await must(one, "virtx cluster recertify --now");
    await eventually(one, get("/cluster/recertification"), /"phase":"none"/);
    token = await must(two, "virtx token create ci");
  });

  await step("the third host uses the second holder while the first is dead", async () => {
    await one.crash();
    await seesHolders(two, ["virt1 down", "virt2 ready"]);
    await eventually(three, "virtx token revoke ci");
    await answersToken(three, token, 401);
    await must(three, "virtx host invite; echo next-password | virtx secret set pw --cloud-init password");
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
