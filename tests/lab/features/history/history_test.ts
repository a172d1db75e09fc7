// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import type { PoolFileList, UsageHistory } from "../../../../lib/model/api.gen.ts";
import { poolId } from "../../../../lib/model/storage/pool.ts";
import { until } from "../../../../scripts/lab/until.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { pastHistory } from "../../../support/past_history.ts";
import { CliHost } from "../../support/cli_host.ts";
import { LabCluster } from "../../support/lab_cluster.ts";
import { FAST_POLLING, TestLab } from "../../support/test_lab.ts";

const PATIENCE_MS = 120_000;
const FILES = "/vms/.virtxd/history";
const OPTIONS = { args: ["--sample-interval", "1s"] };
const DISK = "/vms/ds/web/disk0.qcow2";

Deno.test("history follows a VM, and its disk becomes an orphan", async (t) => {
  const step = dependentSteps(t);
  await using lab = await TestLab.up({ hosts: 2, certified: true, timeScale: FAST_POLLING });
  const growing = pastHistory(7, (ago) => [1e9 - 1e8 * ago, 1.1e9]);
  await lab.host(1).exec(["sh", "-c", `mkdir -p ${FILES} && base64 -d >${FILES}/pool.${poolId("/vms")}`], {
    stdin: Buffer.from(growing).toString("base64"),
  });
  await using cluster = await LabCluster.start(lab, OPTIONS);
  const cli = await CliHost.set(cluster);
  const create = async (name: string) =>
    (await cli.must(`virtx vm create --name ${name} --memory 64MiB --disk 8MiB --host virt1 -q`)).trim();
  const vm = await create("web");
  /** The minutes in which the guest had memory. */
  const minutes = async (): Promise<number[]> => {
    const { ts, memory } = await cluster.daemon(1).json<UsageHistory>("GET", `/vms/${vm}/history?range=hour`);
    return ts.filter((_, at) => memory[at]);
  };
  const kindOf = async (path: string) =>
    await cli.must(`virtx storage files /vms --search ${path} -o 'template={kind}: {note}'`);

  await step("a pool that grows is a problem, and has a forecast", async () => {
    await cli.shows("virtx problem list -o json", /pool \/vms will be full within .*it grows by/);
    assert.match(await cli.must("virtx storage get /vms"), /^Forecast +full .*, at 95.4 TiB a day$/m);
    await cli.shows("virtx cluster history --range hour", /Active hosts +[\d.]+ +[\d.]+ +[\d.]+/);
  });

  await step("the samples of the first host survive a migration", async () => {
    await cli.must("virtx vm start web");
    const [first] = await until(
      "a sample",
      async () => (await minutes())[0] ? await minutes() : undefined,
      PATIENCE_MS,
    );
    await cli.must("virtx vm migrate web --host virt2");
    await cli.shows(`ls ${FILES}`, new RegExp(`vm.${vm}`));
    assert.equal(
      await until("a sample at its new host", async () => (await minutes())[0], PATIENCE_MS),
      first,
    );
    assert.match(await cli.must("virtx vm history web --range year"), /^Memory +[\d.]+ MiB/m);
  });

  await step("a restart of virtxd keeps what was only in memory", async () => {
    await cli.shows("virtx host history virt2 --range hour", /^Memory/m);
    await cli.must("virtx vm kill web --yes");
    const before = await minutes();
    cluster.daemon(2).process.kill("SIGTERM");
    await cluster.daemon(2).process.status;
    await cluster.startDaemon(2, OPTIONS);
    assert.match(await cli.must(`ls ${FILES}`), new RegExp(`host.${cluster.uuid(2)}`));
    assert.deepEqual((await minutes()).slice(0, before.length), before);
  });

  await step("a deleted VM loses its history, and leaves an orphan", async () => {
    assert.equal(await kindOf(DISK), "disk: \n");
    await cli.must("virtx vm delete web --yes");
    await cli.shows(`ls ${FILES} | grep -c ${vm}`, /^0/);
    assert.equal(await kindOf(DISK), "orphan: last used by web\n");
  });

  await step("the orphan is attached, detached, and not mistaken for a later file", async () => {
    const pool = `/storage/${poolId("/vms")}`;
    await create("db");
    await cli.must(`virtx vm update db --disk ${DISK}`);
    await assert.rejects(cli.must(`virtx storage trash ${DISK} --yes`), /is not an orphan: a VM has it/);
    await cli.must(`virtx vm update db --remove-disk ${DISK} --yes`);
    assert.equal(await kindOf(DISK), "orphan: last used by db\n");
    const { items: [listed] } = await cluster.daemon(1).json<PoolFileList>(
      "GET",
      `${pool}/files?kind=orphan`,
    );
    await cli.must(`cp ${DISK} ${DISK}.new && touch -d '1 hour ago' ${DISK}.new && mv ${DISK}.new ${DISK}`);
    assert.equal(await kindOf(DISK), "orphan: \n");
    const body = { files: [{ path: DISK, id: listed?.id }] };
    await assert.rejects(
      cluster.daemon(2).json("POST", `${pool}/trash`, body),
      /has changed since it was listed/,
    );
  });

  await step("it goes to the trash and returns, but not while a program has it open", async () => {
    await cli.must(
      `qemu-nbd --fork --pid-file /tmp/nbd.pid --socket /tmp/nbd.sock -f qcow2 ${DISK} >/dev/null 2>&1`,
    );
    await assert.rejects(cli.must(`virtx storage trash ${DISK} --yes`), /a program has locked it/);
    await cli.must("kill $(cat /tmp/nbd.pid)");
    await cli.shows(`touch -d '1 hour ago' ${DISK}; virtx storage files --kind orphan -o name`, /web\/disk0/);
    await cli.must(`virtx storage trash ${DISK} --yes && ! test -e ${DISK}`);
    await cli.must(`virtx trash restore web/disk0.qcow2 && qemu-img check ${DISK}`);
  });

  await step("while a host is away, nothing is an orphan, but its history can be read", async () => {
    await cluster.killDaemon(2);
    await cli.shows(`virtx storage files /vms --kind unknown -o json`, /the VMs of virt2 cannot be checked/);
    await assert.rejects(cli.must(`virtx storage trash ${DISK} --yes`), /the VMs of virt2 cannot be checked/);
    assert.match(await cli.must("virtx host history virt2"), /^Memory/m);
  });
});
