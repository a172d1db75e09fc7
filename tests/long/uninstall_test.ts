// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { PREVIOUS_VERSION } from "../../lib/model/cluster/previous_release.ts";
import { joinCommand } from "../../scripts/lab/bare_host.ts";
import { HostProcess } from "../../scripts/lab/host_process.ts";
import { until } from "../../scripts/lab/until.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { uninstallFindings } from "../lab/support/uninstall.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { CREATE, Desk } from "./support/desk.ts";

const TIMEOUT_MS = 240_000;
const SETTINGS = "find /etc/libvirt/qemu*.conf /etc/sanlock /etc/systemd/system /etc/pki /etc/serf " +
  "-not -type d \\( -path '*virtx*' -o -name 'qemu*.conf' -o -name sanlock.conf \\) -exec sha256sum {} + " +
  "2>/dev/null | sort";

Deno.test("uninstall takes a cluster with leases apart, also if it is killed, and ends no guest", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, bare: true, watchdog: true });
  const one = new Desk(lab.host(1));
  const two = new Desk(lab.host(2));
  const step = dependentSteps(t);
  const untouched = await two.must(SETTINGS);
  const slowly = (desk: Desk, line: string) => desk.host.exec(["sh", "-ec", line], { timeoutMs: TIMEOUT_MS });
  const join = joinCommand(await slowly(one, "virtxd init --force --leases"));
  await slowly(two, `${join.join(" ")} --force`);
  const uuid = await two.must(`${CREATE} web --host virt2 -q`);
  await until(
    "the leases",
    async () => {
      const { code } = await two.host.run(["sh", "-ec", "virtx vm start web; virtx ha enable web"]);
      return code === 0 || undefined;
    },
    TIMEOUT_MS,
    5_000,
  );

  await step("HA and leases are obstacles on their VM's host alone", async () => {
    const { obstacle, warning } = await uninstallFindings(two.host);
    assert.deepEqual(obstacle, { "VMs with HA": ["web"], "Running guests with leases": ["web"] });
    assert.deepEqual(warning, { "Other hosts that stay in the cluster": ["virt1"] });
    const elsewhere = await uninstallFindings(one.host);
    assert.deepEqual(Object.keys(elsewhere.obstacle).filter((what) => !what.includes("CA")), []);
    await uninstallFindings(two.host, "--downgrade", PREVIOUS_VERSION);
  });

  const killAfter = async (point: string): Promise<void> => {
    const env = { VIRTX_TEST_STOP_AT: point };
    await using process = await HostProcess.spawn(two.host, ["virtxd", "uninstall", "--yes"], { env });
    await until(`uninstall to get to ${point}`, () => {
      if (process.output.includes("halted at a fault point")) return true;
      if (process.pid === undefined) throw new Error(`It has ended:\n${process.output}`);
      return undefined;
    }, TIMEOUT_MS);
  };

  await step("a guest that starts after an interruption keeps its lease", async () => {
    await two.must("virtx ha disable web; virtx vm kill web --yes");
    await killAfter("virtxd");
    await two.must(`virsh start ${uuid}`);
    const { code, stderr } = await two.host.run(["virtxd", "uninstall", "--yes"]);
    assert.notEqual(code, 0);
    assert.match(stderr, /holds a lease/);
    assert.equal(await two.must(`virsh domstate ${uuid}`), "running");
    await two.must(`virsh destroy ${uuid}`);
  });

  await step("it goes on after each interruption, and the VM then starts without sanlock", async () => {
    for (const point of ["serf", "sanlock", "/var/lib/virtxd/pki"]) await killAfter(point);
    await slowly(two, "virtxd uninstall --yes");
    assert.equal(await two.must(SETTINGS), untouched);
    assert.equal(await two.must("ss -Hltn 'sport = 16514 or sport = 7946 or sport = 8080'"), "");
    await two.must(`virsh start ${uuid}`);
  });

  await step("the last host needs a copy of the CA", async () => {
    const { obstacle } = await uninstallFindings(one.host);
    assert.deepEqual(obstacle, { "The only copy of the cluster's CA": ["virt1"] });
    await one.must("echo 'correct horse battery' | virtx cluster backup /tmp/ca.backup");
    await slowly(one, "virtxd uninstall --yes");
    assert.equal(await two.must(`virsh domstate ${uuid}`), "running");
  });
});
