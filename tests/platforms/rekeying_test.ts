// SPDX-License-Identifier: GPL-2.0-or-later
/** Migrations by TLS with a copy of GnuTLS that renews its keys after far fewer records. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { installedGnutls, rekeysSafely } from "../../lib/libvirt/migration/gnutls.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { LoopDevice } from "../support/loop_device.ts";
import { run } from "../support/run.ts";
import { Scribbler } from "../long/support/scribbler.ts";

const LIBRARY = "/usr/lib/x86_64-linux-gnu/libgnutls.so.30";
/** New keys after 128 MiB on the main connection, and after 256 MiB on a parallel one. */
const RECORDS = 2 ** 16;
const CURRENT = { env: { VIRTX_TEST_REKEY_RECORDS: String(RECORDS) } };
const SMALL = { memoryMiB: 64, restTicks: 2 };
const POOL = "/vms/ds/local";
const ignore = Deno.build.arch !== "x86_64" || rekeysSafely(installedGnutls(), Infinity);

/** Gives the QEMUs that start from now on a GnuTLS with other constants in _gnutls_send_tlen_int. */
async function renewKeysAfter(host: LabHost, records: number): Promise<void> {
  const library = Buffer.from(await Deno.readFile(LIBRARY));
  const test = Buffer.from("25ffffff00483dfdffff00", "hex"); // and eax, 0xffffff; cmp rax, 0xfffffd
  const at = library.indexOf(test);
  assert.ok(at > 0 && at === library.lastIndexOf(test), "this build of GnuTLS counts its records otherwise");
  library.writeUInt32LE(records - 1, at + 1);
  library.writeUInt32LE(records - 3, at + 7);
  const copy = `/var/tmp/libgnutls-${records}`;
  await Deno.writeFile(await host.path(copy), library);
  await host.exec(["mount", "--bind", copy, LIBRARY]);
}

Deno.test("new TLS keys crash no migrating guest", { ignore }, async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2 });
  for (const n of [1, 2]) await renewKeysAfter(lab.host(n), RECORDS);
  await using cluster = await LabCluster.start(lab, CURRENT);
  const cli = await CliHost.set(cluster, 1);
  const guest = await Scribbler.define(cli, "small", SMALL);
  /** Migrates until any connection has had new keys. */
  const migrateFar = async (from: number, connections = 0) => {
    await guest.begin(3 - from, { bandwidth: 64, convergence: [], connections }, from);
    await guest.sent(300, from);
    await guest.letGo(from);
  };

  await step("a migration has no limit, with or without a wish for parallel connections", async () => {
    await guest.start();
    await guest.worksOn(1);
    await migrateFar(1, 1);
    await guest.arrivesOn(2);
    await migrateFar(2);
    await guest.arrivesOn(1);
  });

  await step("nor has a drain", async () => {
    await cli.must("virtx host drain virt1 --bandwidth 16MiB");
    await guest.worksOn(2);
    assert.ok((await guest.info(2)).progress.transferred > 128);
    await cli.must("virtx host resume virt1");
    await guest.worksOn(1);
  });

  await step("post-copy begins early enough to end before them", async () => {
    await guest.begin(2, { bandwidth: 4, convergence: ["downtime", "throttle", "postcopy"] });
    await guest.arrivesOn(2);
    await cluster.daemon(1).says('"kind":"postcopy"');
  });

  await step("the target aborts if the source's virtxd is not there to begin it", async () => {
    await guest.begin(1, { bandwidth: 4, convergence: ["postcopy"] });
    await guest.sent(1);
    await cluster.killDaemon(2);
    const isAlone = async () => (await guest.guests()).length === 1 || undefined;
    await until("the migration to be aborted", isAlone, 120_000, 500);
    await cluster.startDaemon(2, CURRENT);
    await guest.worksOn(2);
    await guest.powerOff();
  });

  await step("a guest that is too large for post-copy moves without it, or stays", async () => {
    const large = await Scribbler.define(cli, "large", { ...SMALL, memoryMiB: 96 });
    await large.start();
    await large.worksOn(1);
    const why = /post-copy by TLS of a guest with more than 64 MiB needs GnuTLS 3.8.11/;
    const migrate = "virtx vm migrate large --converge downtime,postcopy";
    assert.match(await cli.must(`${migrate} --dry-run`), why);
    assert.match((await cli.sh(`${migrate} --bandwidth 4MiB --deadline 2s`)).stderr, why);
    await large.worksOn(1);
    await cli.must(migrate);
    await large.worksOn(2);
  });
});

Deno.test("new TLS keys do not harm the copy of a local disk", { ignore }, async () => {
  await using first = await LoopDevice.create(400);
  await using second = await LoopDevice.create(400);
  await using lab = await TestLab.up({ hosts: 2 });
  for (const [n, { path }] of [[1, first], [2, second]] as const) {
    await run("mkfs.ext4", "-q", path);
    await lab.host(n).exec(["sh", "-c", `mkdir -p ${POOL} && mount ${path} ${POOL}`]);
    await renewKeysAfter(lab.host(n), 2 ** 12); // 64 MiB of a disk at most
  }
  await using cluster = await LabCluster.start(lab);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const disk = `${POOL}/data.raw`;
  const sum = await one.must(`head -c 200M /dev/urandom | tee ${disk} | cksum`);
  const guest = await Scribbler.define(one, "local", { ...SMALL, flags: `--disk path=${disk}` });
  await guest.start();
  await guest.worksOn(1);
  await one.must("virtx vm migrate local --copy-disks --bandwidth 48MiB");
  await guest.worksOn(2);
  assert.equal(await two.must(`cksum < ${disk}`), sum);
});
