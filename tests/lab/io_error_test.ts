// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../scripts/lab/until.ts";
import { Runstate } from "../../lib/model/enums.ts";
import { CliHost } from "./support/cli_host.ts";
import { createDiskWriter } from "./support/disk_writer.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

Deno.test("a guest whose storage is full says so and that resuming it did not help, and goes on by its rule", async () => {
  await using lab = await TestLab.up({ hosts: 2 });
  await using cluster = await LabCluster.start(lab);
  const desk = await CliHost.set(cluster);
  const [one, daemon] = [cluster.host(1), cluster.daemon(1)];
  const disk = "/vms/ds/small/full.raw";
  await one.exec(["mkdir", "-p", "/vms/ds/small"]);
  await one.exec(["mount", "-t", "tmpfs", "-o", "size=3m", "tmpfs", "/vms/ds/small"]);
  const uuid = await createDiskWriter(desk, "full", disk, "--on-io-error leave");
  const patient = await createDiskWriter(desk, "patient", "/vms/ds/small/patient.raw");
  await desk.must("virtx vm start full patient");
  await daemon.until(patient, Runstate.paused);
  await daemon.until(uuid, Runstate.paused);

  const ready = async () => (await daemon.json<{ degraded: string[] }>("GET", "/readyz")).degraded.join();
  await daemon.says("a guest is paused: a disk cannot be read or written");
  const both = /VMs "(full", "patient|patient", "full)" paused by an I\/O error: check the storage/;
  await until("both to be reported", async () => both.test(await ready()) || undefined, 60_000);
  assert.match(await desk.must("virtx vm get patient"), /Next +it is resumed when its storage is healthy/);
  await desk.shows("virtx vm get full", /no space is left/);
  assert.match(await desk.must("virtx vm get full"), /State +paused by an I\/O error/);
  await cluster.agreed();
  const remote = await CliHost.set(cluster, 2);
  assert.match(await remote.must("virtx vm get full"), /paused by an I\/O error/);
  const why = /no space is left for \/vms\/ds\/small\/full\.raw/;
  for (const at of [desk, remote]) {
    assert.match(await at.must("virtx vm get full"), why);
    await at.shows("virtx vm list -o json", why);
  }
  await desk.shows("virtx storage get /vms/ds/small", why);

  const resumed = await desk.sh("virtx vm resume full");
  assert.equal(resumed.code, 5, resumed.stderr);
  assert.match(resumed.stderr, /Cannot resume VM "full": it was paused again by an I\/O error/);
  await daemon.until(uuid, Runstate.paused);

  await one.exec(["mount", "-o", "remount,size=200m", "/vms/ds/small"]);
  await daemon.until(patient, Runstate.running);
  await desk.must("virtx vm kill patient -y");
  assert.match(await desk.must("virtx vm get full"), /Next +it stays paused until virtx vm resume/);
  await desk.must("virtx vm resume full");
  await daemon.until(uuid, Runstate.running);
  await until("the condition to end", async () => await ready() === "" || undefined, 60_000);
  await desk.must("virtx vm kill full -y");
});
