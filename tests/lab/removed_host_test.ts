// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { knockWithTls } from "../../lib/libvirt/migration/tls_reach.ts";
import { CredentialStore } from "../../lib/pki/credentials.ts";
import { secureCluster } from "../../scripts/lab/bare_host.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { until } from "../../scripts/lab/until.ts";
import { silentProgress } from "../../scripts/progress.ts";
import { watchReload } from "./support/libvirt_reload.ts";
import { TestLab } from "./support/test_lab.ts";

const PKI = "/var/lib/virtxd/pki";
const TIMEOUT_MS = 120_000;
/** A removal takes effect within 5 s. The rest is for the commands that find out. */
const REVOKED_MS = 10_000;
const CREATE = "vm create --memory 64MiB --disk size=8MiB --host virt1 --name".split(" ");

Deno.test("a host that somebody has broken into can do nothing on the others within seconds of its removal", async () => {
  await using lab = await TestLab.up({ hosts: 3, bare: true });
  const [first, second, broken] = [lab.host(1), lab.host(2), lab.host(3)];
  // Removing a holder would rotate the CA, and libvirt must not reload while this test knocks.
  await secureCluster([first, second], silentProgress);
  await first.exec(["virtx", "ca", "set", "virt1", "virt2"], { timeoutMs: TIMEOUT_MS });
  await secureCluster([first, second, broken], silentProgress);
  const credentials = await new CredentialStore(broken.disk + PKI).read();
  assert.ok(credentials);
  /** Whether a host's virtxd and libvirt still take the other one for a member. */
  const trust = async ({ address }: LabHost) => {
    const ask = ["curl", "--silent", "--insecure", "--max-time", "30", "--cert", `${PKI}/host.pem`];
    const { stdout } = await broken.run([...ask, `https://${address}:8443/cluster/vector`]);
    const isServed = await knockWithTls(address, credentials).then(() => true, () => false);
    return [stdout !== "", isServed];
  };
  for (const host of [first, second]) assert.deepEqual(await trust(host), [true, true], host.name);
  await broken.exec(["virtx", ...CREATE, "before"], { timeoutMs: TIMEOUT_MS });

  const reloads = await Promise.all([first, second].map(watchReload));
  await second.exec(["virtx", "host", "remove", "virt3", "--force", "--yes"], { timeoutMs: TIMEOUT_MS });
  await Promise.all(reloads.map((reloaded) => reloaded(REVOKED_MS)));
  await Promise.all([first, second].map((host) => {
    const isRefused = async () => !(await trust(host)).includes(true) || undefined;
    return until(`${host.name} to refuse it`, isRefused, REVOKED_MS, 100);
  }));

  const refused = await broken.run(["virtx", ...CREATE, "after"], { timeoutMs: TIMEOUT_MS });
  assert.notEqual(refused.code, 0);
  await second.exec(["virtx", ...CREATE, "other"], { timeoutMs: TIMEOUT_MS });
  const names = await first.exec(["virtx", "vm", "list", "-o", "template={name}"]);
  assert.deepEqual(names.trim().split("\n").sort(), ["before", "other"]);
});
