// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { until } from "../../../../../scripts/lab/until.ts";
import { skipBackupWarnings } from "../../../../../lib/vm/foreign/losses.ts";
import { readProxmox } from "../../../../../lib/vm/foreign/proxmox.ts";
import { runInProcess } from "../../../../support/cli_in_process.ts";
import { DaemonProcess, daemonStorage } from "../../../../support/daemon_process.ts";
import { run } from "../../../../support/run.ts";

Deno.test("a disk with skip-backup", async (t) => {
  await using root = await daemonStorage();
  await using daemon = DaemonProcess.spawn(root);
  const server = await daemon.ready();
  const virtx = (line: string) => runInProcess(`${line} --server ${server}`, { env: { HOME: root.path } });
  const must = async (line: string) => {
    const { code, stdout, stderr } = await virtx(line);
    assert.equal(code, 0, `${line}: ${stderr}`);
    return stderr + stdout;
  };
  const json = async (line: string) => JSON.parse((await virtx(`${line} -o json`)).stdout);
  const disksOf = async (vm: string): Promise<{ path: string; skip_backup?: boolean }[]> =>
    (await json(`vm get ${vm}`)).def.disks;
  const onDisks = async (verb: "write" | "read", ...markers: readonly number[]) => {
    for (const [at, { path }] of (await disksOf("db")).entries()) {
      await run("qemu-io", "-c", `${verb} -P ${markers[at]} 0 4k`, path.replace("/vms", root.path));
    }
  };
  const SCRATCH = "/vms/ds/db/disk1.qcow2";
  await must("vm create --name db --memory 64MiB --disk name=os,size=1MiB --disk name=scratch,size=1MiB");
  await onDisks("write", 1, 2);
  const [{ backup: whole }] = await json("vm backup db");
  await must("vm update db --disk name=scratch,skip-backup=yes");
  await onDisks("write", 3, 4);

  await t.step("is left out by a schedule, whose backup is not partial", async () => {
    await must("vm update db --backup-every 7d --backup-pool /vms");
    await until("the scheduled backup", async () => {
      const items: { op: string; state: string }[] = await json("operation list");
      return items.filter(({ op, state }) => op === "VmBackup" && state === "completed")[1];
    }, 120_000);
    const { disks, omitted, skipped } = (await json("backup list db")).find(({ scheduled }: never) =>
      scheduled
    );
    assert.deepEqual([disks.length, omitted, skipped], [1, [], [SCRATCH]]);
    assert.match(await must("backup job uncovered"), /backups of db skip .*disk1.qcow2/);
    await must("vm update db --backup-every none");
  });

  await t.step("is named by a manual backup", async () => {
    assert.match(await must("vm backup db"), /disk1.qcow2" is left out: it has skip-backup/);
  });

  await t.step("is named by a restore as a copy", async () => {
    assert.match(await must("backup restore db --name copy"), /disk1.qcow2 is left out: it has skip-backup/);
    assert.equal((await disksOf("copy")).length, 1);
  });

  await t.step("keeps its file in a restore in place, also of a backup that has it", async () => {
    await onDisks("write", 5, 6);
    assert.match(
      await must("backup restore db --yes"),
      /disk1.qcow2 has skip-backup, and keeps its present data/,
    );
    await onDisks("read", 3, 6);
    await must(`backup restore db ${whole} --yes`);
    await onDisks("read", 1, 6);
    const [, { path, skip_backup } = assert.fail()] = await disksOf("db");
    assert.deepEqual([path, skip_backup], [SCRATCH, true]);
  });

  await t.step("is restored if the user names it", async () => {
    await must(`backup restore db ${whole} --disk scratch --yes`);
    await onDisks("read", 1, 2);
  });

  await t.step(
    "fails the backup if no other is left, and is backed up again without the setting",
    async () => {
      await must("vm update db --disk name=os,skip-backup=yes");
      assert.match((await virtx("vm backup db")).stderr, /no disk; skip-backup leaves out/);
      await must("vm update db --disk name=os,skip-backup=no --disk name=scratch,skip-backup=no");
      const [{ backup }] = await json("vm backup db");
      const listed: { name: string; disks: unknown[] }[] = await json("backup list db");
      assert.equal(listed.find(({ name }) => name === backup)?.disks.length, 2);
    },
  );
});

Deno.test("Proxmox's backup=0 becomes skip_backup", () => {
  const { disks } = readProxmox(
    "memory: 512\nscsi0: nfs:100/vm-100-disk-0.qcow2,backup=1\nscsi1: nfs:100/vm-100-disk-1.qcow2,backup=0\n",
  );
  assert.deepEqual(disks.map(({ skip_backup }) => skip_backup), [undefined, true]);
  assert.match(
    skipBackupWarnings(disks).join("|"),
    /^disk "[^"|]+" gets skip-backup, so backups leave it out$/,
  );
});
