// SPDX-License-Identifier: GPL-2.0-or-later
/**
 * Labs that tests use one after the other, instead of starting their own. The runner puts the files that
 * import this module into one process.
 */
import { Runstate } from "../../../lib/model/enums.ts";
import { until } from "../../../scripts/lab/until.ts";
import { DESK } from "./cli_host.ts";
import { LabCluster } from "./lab_cluster.ts";
import { TestLab } from "./test_lab.ts";

const PATIENCE_MS = 60_000;

/** The labs that no test is using, by their number of hosts. */
const idle = new Map<number, LabCluster>();

Deno.test.afterAll(async () => {
  await Promise.all([...idle.values()].map(end));
  idle.clear();
});

export interface BorrowedLab extends AsyncDisposable {
  readonly cluster: LabCluster;
}

/**
 * Lends a secured cluster without VMs or disks. It is for tests that leave nothing else behind: they must not
 * change the hosts' services, mounts or settings, or create cluster objects, images or backups.
 */
export async function borrowLab({ hosts }: { readonly hosts: number }): Promise<BorrowedLab> {
  const cluster = idle.get(hosts) ?? await start(hosts);
  idle.delete(hosts);
  return {
    cluster,
    async [Symbol.asyncDispose]() {
      // A test that failed may have left it in any state. The next one then gets a new lab.
      await clear(cluster).then(() => idle.set(hosts, cluster), () => end(cluster));
    },
  };
}

async function start(hosts: number): Promise<LabCluster> {
  await using starting = new AsyncDisposableStack();
  const cluster = await LabCluster.start(starting.use(await TestLab.up({ hosts })));
  starting.move();
  return cluster;
}

async function end(cluster: LabCluster): Promise<void> {
  await cluster[Symbol.asyncDispose]();
  await cluster.lab[Symbol.asyncDispose]();
}

async function clear(cluster: LabCluster): Promise<void> {
  await cluster.agreed();
  const daemon = cluster.daemon(1);
  for (const { uuid, fields } of await cluster.vms(1)) {
    if (fields.runstate !== Runstate.poweroff) {
      await daemon.json("DELETE", `/vms/${uuid}/runstate/boot`, { force: 2 });
    }
    await daemon.json("DELETE", `/vms/${uuid}`, { deletestorage: false });
  }
  for (const n of cluster.numbers) {
    const isEmpty = async () => (await cluster.vms(n)).length === 0 || undefined;
    await until(`host ${n} to list no VM`, isEmpty, PATIENCE_MS);
    await cluster.host(n).exec(["rm", "-rf", DESK]);
  }
  await cluster.host(1).exec(["find", "/vms/ds", "-mindepth", "1", "-delete"]);
}
