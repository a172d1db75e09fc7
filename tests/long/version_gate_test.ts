// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Runstate } from "../../lib/model/enums.ts";
import { until } from "../../scripts/lab/until.ts";
import { TOO_OLD_COMMIT, versionBefore } from "./support/version_before.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { LabDaemon } from "../lab/support/lab_daemon.ts";
import { MigrationCluster, Traveller } from "../lab/support/migration_cluster.ts";

const SETTLE_MS = 60_000;
const REFUSAL = /virtxd is too old on virt2 \(0\.6\.0\)[^]*upgrade to 0\.7\.0 there first/;

/** What a start could change on host 1: its tags, its state, libvirt's certificates and its definitions. */
const SNAPSHOT = `serf members -name virt1 -format json
  find /var/lib/virtxd /etc/pki /etc/libvirt /vms/xml -type f -not -path '*/serf/*' -printf '%p %s %T@\\n' | sort`;

Deno.test("a host refuses to start beside 0.6.0, and all hosts can be upgraded together", async (t) => {
  const step = dependentSteps(t);
  const executable = await versionBefore(TOO_OLD_COMMIT);
  await using up = await MigrationCluster.up(2, { executable });
  const { cluster } = up;
  const one = cluster.host(1);
  const guest = await Traveller.idle(cluster, "web");
  await guest.start();
  const guestPid = async () => (await one.run(["pgrep", "qemu-system"])).stdout;
  const pid = await guestPid();
  assert.notEqual(pid, "");
  const stop = (n: number) => cluster.daemon(n).process[Symbol.asyncDispose]();

  await step("the daemon is refused, and changes nothing", async () => {
    await stop(1);
    const snapshot = async () => (await one.run(["sh", "-c", SNAPSHOT])).stdout;
    const before = await snapshot();
    assert.match(before, /"version": "0\.6\.0"[^]*\/var\/lib\/virtxd\/pki/);
    await using refused = await LabDaemon.launch(one);
    assert.notEqual((await refused.process.status).code, 0);
    assert.match(refused.process.output, REFUSAL);
    for (const command of ["doctor", "init"]) {
      const { code, stdout, stderr } = await one.run(["/usr/local/bin/virtxd", command]);
      assert.notEqual(code, 0, command);
      assert.match(stdout + stderr, REFUSAL, command);
    }
    assert.equal(await snapshot(), before);
  });

  await step("the tags of a stopped host are not in the way, and retired ones are removed", async () => {
    await stop(2);
    await Promise.all([1, 2].map((n) => cluster.startDaemon(n, { args: ["--compat", "0.3"] })));
    await cluster.daemon(1).says("the setting compat is ignored");
    await cluster.complete();
    await guest.restsOn(1, Runstate.running, SETTLE_MS);
    assert.doesNotMatch((await one.run(["serf", "members", "-format", "json"])).stdout, /"(ha|ca|signs)":/);
  });

  await step("an old host that starts later is named as a problem, and gets no VM", async () => {
    await stop(2);
    await using _old = await LabDaemon.launch(cluster.host(2), { executable });
    const daemon = cluster.daemon(1);
    await until("a problem that names the old host", async () => {
      const problems = JSON.stringify(await daemon.json("GET", "/problems"));
      return problems.includes("its virtxd (0.6.0) is too old") || undefined;
    }, SETTLE_MS);
    await assert.rejects(guest.begin(2), /0\.6\.0\) is too old/);
    assert.equal(await guestPid(), pid);
  });
});
