// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Canaries } from "../lab/support/canaries.ts";
import { ServingGuest } from "../lab/support/serving_guest.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";

const PASSWORD = "cloud-canary-123";

Deno.test("a secret for cloud-init reaches its guest and its seed, and nothing else", async () => {
  await using lab = await TestLab.up({ hosts: 2, secure: true });
  const cluster = LabCluster.running(lab);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const canaries = new Canaries();
  canaries.add("the password", PASSWORD, /\/vms\/ds\/ci\/[^/]+\/seed.iso$/);
  const set = (line: string, stdin: string) =>
    two.host.exec(["virtx", "secret", "set", ...line.split(" ")], { stdin });
  await set("login --cloud-init password", PASSWORD);
  await set("san --portal 192.0.2.5 --user vms", "only-for-the-portal");

  await using guest = await ServingGuest.start(one, "--user me --cloud-init-secret login");
  assert.match(
    await guest.run("grep -A1 ^.cloud-config /seed/vendor-data | tr a-z A-Z"), // the host keeps what the guest prints
    new RegExp(`^#cloud-config {"password":"${PASSWORD}"`.toUpperCase()),
  );
  await one.must("virtx vm migrate web1 --host virt2");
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
