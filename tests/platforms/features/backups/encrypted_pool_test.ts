// SPDX-License-Identifier: GPL-2.0-or-later
/** The manual's procedure for gocryptfs, on two hosts. The NAS is a directory that both have. */
import assert from "node:assert/strict";
import type { Backup } from "../../../../lib/model/storage/backup.ts";
import { HostProcess } from "../../../../scripts/lab/host_process.ts";
import { ensureOnly } from "../../../../scripts/packages.ts";
import { silentProgress } from "../../../../scripts/progress.ts";
import { KnownVm } from "../../../lab/support/known_vm.ts";
import { LabCluster } from "../../../lab/support/lab_cluster.ts";
import { FAST_POLLING, TestLab } from "../../../lab/support/test_lab.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";
import { seededRandom } from "../../../support/virtual_time.ts";
import { commandsOf } from "../../../long/support/procedures.ts";

const POOL = "/vms/ds/safe";
const NAS = "/vms/nas";
const MARKER = "confidential-marker";

/** Lab hosts share /mnt and /root with this machine. */
function script(block: number): string {
  return commandsOf("Encrypt backups", block).join("\n").replaceAll("/mnt/nas", NAS)
    .replaceAll("/root/backup.key", "/var/lib/virtxd/backup.key").replace("02:00", "'0 0 29 2 *'");
}

Deno.test("backups on gocryptfs work from two hosts, and leave nothing in plain", async (t) => {
  const step = dependentSteps(t);
  await ensureOnly(silentProgress, ["gocryptfs"]);
  await using lab = await TestLab.up({ hosts: 2, timeScale: FAST_POLLING });
  await using cluster = await LabCluster.start(lab);
  await using mounts = new AsyncDisposableStack();
  const more = `--custom note=${MARKER}`;
  const first = await KnownVm.start(cluster, seededRandom(1), "/vms/ds/one", { second: "b.qcow2", more });
  const second = await KnownVm.start(cluster, seededRandom(2), "/vms/ds/two", { second: "b.qcow2", more });
  await second.migrate();
  const [a, b] = [first.desk, second.desk];
  const mount = async (vm: KnownVm): Promise<void> => {
    const argv = script(1).replace("gocryptfs", "/usr/bin/gocryptfs -fg").split(" ");
    mounts.use(await HostProcess.spawn(vm.desk.host, argv, { log: "gocryptfs" }));
    await vm.desk.shows(`findmnt -n -o FSTYPE ${POOL}`, /gocryptfs/);
  };
  const namesOf = async ({ uuid }: KnownVm): Promise<string[]> =>
    (await cluster.daemon(2).json<{ items: Backup[] }>("GET", "/backups")).items
      .filter(({ vm }) => vm === uuid).map(({ name }) => name);
  const runJob = async (): Promise<void> => {
    await Promise.all([first.write(8), second.write(8)]);
    await b.must("virtx backup job run nightly --wait");
  };

  await step("only --backups-only adds the pool, and it shows its encryption", async () => {
    for (const desk of [a, b]) await desk.must("echo horse > /var/lib/virtxd/backup.key");
    await a.must(`set -e; mkdir ${NAS}\n${script(0)}`);
    for (const vm of [first, second]) await mount(vm);
    assert.match((await a.sh(`virtx storage add ${POOL}`)).stderr, /does not see the locks/);
    assert.match(await a.must(`set -e\n${script(2)}`), /Use:? +only backups\n\s*Encryption:? +gocryptfs/);
    await b.shows("virtx problem list -o json | grep -c pool_check_failed", /^0/);
    await b.must("virtx storage check safe");
  });

  await step("it refuses disks, and apply knows it", async () => {
    const create = "virtx vm create --name other --memory 64MiB --disk size=2MiB,pool=safe";
    assert.match((await b.sh(create)).stderr, /only for backups/);
    assert.match(
      (await a.sh(first.line("vm move-disk /vms/ds/one/a.qcow2 safe"))).stderr,
      /only for backups/,
    );
    await a.must(`echo '{"kind":"pool","name":"safe","backups_only":true}' | virtx apply - --yes`);
    const plain = await a.sh(`echo '{"kind":"pool","name":"safe"}' | virtx apply - --yes`);
    assert.match(plain.stderr + plain.stdout, /backups_only.*cannot be changed/);
  });

  await step("a job runs on both hosts, and a kill during a fold loses nothing", async () => {
    await a.must("virtx backup job set nightly --keep-last 2");
    await runJob();
    await runJob();
    await cluster.startDaemon(1, { env: { VIRTX_TEST_STOP_AT: "fold.replaced" } });
    await Promise.all([first.write(8), second.write(8)]);
    const seen = await namesOf(second);
    await b.must("virtx backup job run nightly");
    await cluster.daemon(1).says("halted at a fault point");
    await cluster.killDaemon(1);
    await cluster.startDaemon(1);
    await b.shows(`virtx backup list two -o name | grep -cv '${seen.join("\\|")}'`, /^1/);
    await b.shows(`find ${POOL} -name expired -o -name '*.fold*' -o -name '*.stage' | wc -l`, /^0/);
    for (const vm of [first, second]) assert.match(await vm.must("backup verify"), /2 backups verified/);
  });

  await step("each host reads the other's backups, and one is restored live", async () => {
    for (const [vm, at] of [[first, 2], [second, 1]] as const) {
      const directory = `${POOL}/.virtxd/backups/${vm.uuid}/${(await namesOf(vm)).at(-1)}`;
      const reader: KnownVm = Object.assign(Object.create(vm), { at });
      await reader.requireFiles([0, 1].map((n) => `${directory}/disk${n}.qcow2`), vm.content, vm.name);
    }
    await first.must("backup restore --name copy --host virt2 --live");
    const copy = await second.copy("copy", first.content);
    await copy.untilRestored();
    await copy.check("after the restore");
    await copy.must("vm kill --yes");
    await copy.must("vm delete --storage --now --yes");
  });

  await step("the NAS has no name, definition or image in plain", async () => {
    const search = (directory: string) =>
      a.sh(`grep -rlaE '${MARKER}|<domain|${first.uuid}|disk0.qcow2' ${directory} | wc -l`);
    assert.ok(Number((await search(POOL)).stdout) >= 4);
    assert.equal(Number((await search(NAS)).stdout), 0);
    assert.equal(
      await a.must(`find ${NAS} -name '*.qcow2' -o -name '*.json' -o -name '*${first.uuid}*'`),
      "",
    );
  });

  await step("while a host has not mounted the pool, nothing is written to its mount point", async () => {
    await a.must(`umount ${POOL}`);
    assert.notEqual((await a.sh(first.line("vm backup --pool safe"))).code, 0);
    assert.notEqual((await a.sh("virtx backup job run nightly --wait")).code, 0);
    await a.shows("virtx problem list -o json", /backup_failed/);
    assert.equal(await a.must(`ls -A ${POOL}`), "");
    await mount(first);
    await runJob();
  });
});
