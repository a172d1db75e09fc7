// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Canaries } from "../lab/support/canaries.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";

const PASSWORD = "cloud-canary-123";

Deno.test("a secret for cloud-init reaches its VM's seed, and nothing else", async () => {
  await using lab = await TestLab.up({ hosts: 2, secure: true });
  const cluster = LabCluster.running(lab);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const canaries = new Canaries();
  canaries.add("the password", PASSWORD, /\/vms\/ds\/ci\/[^/]+\/seed.iso$/);
  const set = (line: string, stdin: string) =>
    two.host.exec(["virtx", "secret", "set", ...line.split(" ")], { stdin });
  await set("login --cloud-init password", PASSWORD);
  await set("san --portal 192.0.2.5 --user vms", "only-for-the-portal");

  const flags = "--host virt1 --cpu-model maximum --memory 64MiB --disk size=1MiB --net bridge=br0";
  await one.must(`virtx vm create --name web1 ${flags} --user me --cloud-init-secret login`);
  await one.shows("virtx vm start web1 2>&1 && echo accepted", /^accepted$/m);
  assert.match(
    await one.must("grep -a -A1 '#cloud-config' /vms/ds/ci/*/seed.iso"),
    new RegExp(`#cloud-config\\s+{"password":"${PASSWORD}"`),
  );
  await one.shows("virtx vm migrate web1 --host virt2 2>&1 && echo accepted", /^accepted$/m);
  await one.shows("virtx secret list", /^login .* web1 /m);
  const told = await one.must(
    "virtx vm export web1; virtx vm get web1 -o json; virtx audit; virtx secret list",
  );
  assert.match(told, /^login +\(cloud-init\) .* web1 /m);
  assert.deepEqual(canaries.inText("an answer", told), []);
  for (const { host } of [one, two]) assert.deepEqual(await canaries.inFiles(host), []);
  assert.match(await one.must("stat -c %a /vms/ds/ci/*/seed.iso"), /^6[04]0$/m);
  assert.match((await one.sh("virtx secret delete login")).stderr, /web1 could not start/);

  await one.must("virtx vm kill web1 --yes && virtx vm update web1 --cloud-init-secret san");
  assert.match((await one.sh("virtx vm start web1")).stderr, /has none of that name for cloud-init/);
});
