// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostState, MigrationState, MigrationType } from "../../lib/model/enums.ts";
import { VirtxError } from "../../lib/model/error.ts";
import type { PoolListJson } from "../../lib/wire/storage.ts";
import { partition } from "../../scripts/lab/faults/packets.ts";
import { until } from "../../scripts/lab/until.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { ageRecords } from "./support/age_records.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { defineOnLun } from "./support/leased_lab.ts";
import { Lun } from "./support/lun.ts";
import { Traveller } from "./support/migration_cluster.ts";
import { TestLab } from "./support/test_lab.ts";

/** Each host has the LUN by another name. */
const PATHS = ["/dev/mapper/data", "/dev/mapper/mpatha"] as const;
const ROUNDS = 5;

/** How many guests run on all hosts. */
async function running(cluster: LabCluster): Promise<number> {
  const states = await Promise.all(cluster.numbers.map((n) => cluster.host(n).status()));
  return states.reduce((sum, { guests }) => sum + guests, 0);
}

Deno.test("a LUN is one VM's, on one host, and remains the one that it was", async (t) => {
  await using lun = await Lun.create(8, "naa.600140500000000000000000000000a1");
  await using other = await Lun.create(8, "naa.600140500000000000000000000000b2");
  await using lab = await TestLab.up({ hosts: 2 });
  for (const [at, path] of PATHS.entries()) await lun.map(lab.host(at + 1), path);
  await using cluster = await LabCluster.start(lab, { args: ["--block-devices", "/dev/mapper/*"] });
  const boot = (n: number, vm: string) => cluster.daemon(n).json("POST", `/vms/${vm}/runstate/boot`);
  const end = (n: number, vm: string) =>
    cluster.daemon(n).json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
  const vms = await Promise.all(PATHS.map((path, at) => defineOnLun(cluster, at + 1, `lun${at + 1}`, path)));
  await cluster.agreed(); // a host calls the VM of another by its name only when it has heard of it

  await t.step("of two hosts that start VMs on it at the same instant, one does", async () => {
    for (let round = 0; round < ROUNDS; round++) {
      const answers = await Promise.allSettled(vms.map((vm, at) => boot(at + 1, vm)));
      const refused = answers.flatMap((answer) => answer.status === "rejected" ? [answer.reason] : []);
      assert.equal(await running(cluster), 1, `round ${round}: ${refused.map(String).join("; ")}`);
      const [reason] = refused;
      assert.ok(reason instanceof VirtxError && reason.kind === "conflict", String(reason));
      assert.match(reason.message, /belongs to VM "lun[12]" \(\S+\) of host virt[12]/);
      const winner = answers.findIndex(({ status }) => status === "fulfilled");
      await end(winner + 1, vms[winner] ?? "");
      await cluster.host(1).exec(["rm", "-r", "/vms/.virtxd/disks"]); // else the winner would keep it
    }
  });

  await t.step("nor does another host give it to a new VM", async () => {
    const osdisk = disk(PATHS[1]);
    const thief = { vmdef: { ...SMALL_VMDEF, name: "thief", osdisk }, host: cluster.uuid(2) };
    await cluster.host(2).exec(["virsh", "undefine", vms[1] ?? ""]);
    await boot(1, vms[0] ?? "");
    await ageRecords(cluster.host(1));
    await assert.rejects(cluster.daemon(2).json("POST", "/vms", thief), {
      kind: "conflict",
      message: /belongs to VM "lun1" \(\S+\) of host virt1/,
    });
    await end(1, vms[0] ?? "");
  });

  await t.step("a VM does not start if its path leads to another LUN, or if the LUN has shrunk", async () => {
    const [path, vm = ""] = [PATHS[0], vms[0]];
    await other.map(cluster.host(1), path);
    await assert.rejects(boot(1, vm), {
      kind: "conflict",
      message: /is 6\w+b2 \(8 MiB\) here, and was 6\w+a1/,
    });
    await lun.map(cluster.host(1), path, 4);
    await assert.rejects(boot(1, vm), {
      kind: "conflict",
      message: /is 6\w+a1 \(4 MiB\) here, and was 6\w+a1/,
    });
    assert.equal(await running(cluster), 0);
    await lun.map(cluster.host(1), path);
    await boot(1, vm);
    await end(1, vm);
  });

  await t.step("a VM migrates only to a host where its path leads to the same LUN", async () => {
    const [path, vm = ""] = [PATHS[0], vms[0]];
    const traveller = new Traveller(cluster, vm);
    const cold = { migration_type: MigrationType.cold };
    await other.map(cluster.host(2), path);
    await assert.rejects(traveller.begin(2, cold), { message: /"\/dev\/mapper\/data" is different here/ });
    await lun.map(cluster.host(2), path);
    await assert.rejects(traveller.begin(2, cold), {
      message: new RegExp(`belongs to host virt1 alone; .*: virtx storage assign ${lun.name} virt2$`),
    });
    await lun.assign(cluster, 2);
    await assert.rejects(boot(1, vm), { kind: "conflict", message: /belongs to host virt2 alone/ });
    await traveller.begin(2, cold);
    assert.equal((await traveller.ended()).state, MigrationState.completed);
    await boot(2, vm);
  });

  await t.step("all hosts tell which VM has it, and who reaches it", async () => {
    const { luns }: PoolListJson = await cluster.daemon(1).json("GET", "/storage");
    const found = luns.find(({ source }) => lun.identifier === `naa.${source}`);
    assert.deepEqual([found?.capacity, found?.vms.includes(vms[0] ?? "")], [8, true]);
    assert.deepEqual(
      new Set(found?.hosts.map(({ host }) => host)),
      new Set([cluster.uuid(1), cluster.uuid(2)]),
    );
  });

  await t.step("it neither starts nor arrives where its LUN is to be fenced and cannot be", async () => {
    const vm = vms[0] ?? "";
    const reason = { message: /has no persistent reservations|allows no reservations/ };
    await assert.rejects(cluster.daemon(2).json("PUT", `/storage/${lun.id}/fence`, { fence: true }), reason);
    // A loop device has no reservations, so the record is changed by hand. kernel_luns_test.ts has real ones.
    const edit = (script: string) =>
      cluster.host(1).exec(["sh", "-c", `sed -i '${script}' /vms/.virtxd/luns/${lun.id}/*.json`]);
    await lun.assign(cluster, 1);
    await edit('s/"host"/"fence":true,&/');
    await assert.rejects(new Traveller(cluster, vm).begin(1, {}, 2), reason);
    await lun.assign(cluster, 2);
    await end(2, vm);
    await assert.rejects(boot(2, vm), reason);
    await edit('s/"fence":true,//; s/,"fence":true//');
    await boot(2, vm);
  });

  await t.step("if only the network fails, no other host takes its VM over", async () => {
    const [one, two, vm = ""] = [cluster.host(1), cluster.host(2), vms[0]];
    const register = () => cluster.daemon(1).json("PUT", `/vms/${vm}/register`, { host: cluster.uuid(1) });
    await using _cut = await partition([one], [two]);
    await until(
      "virt1 to miss virt2",
      async () => await cluster.cstate(1, 2) === HostState.failed || undefined,
      60_000,
    );
    await assert.rejects(register(), {
      kind: "conflict",
      message: /may run on host virt2, which is unreachable, but used the storage \d+ s ago/,
    });
    await two.exec(["virsh", "destroy", vm]);
    await cluster.killDaemon(2); // or it would renew its sign of life
    await one.exec(["touch", "-d", "1 minute ago", `/vms/.virtxd/alive/${cluster.uuid(2)}`]);
    await assert.rejects(register(), { kind: "conflict", message: /belongs to host virt2 alone/ });
    await lun.assign(cluster, 1);
    await register();
    await boot(1, vm);
    await end(1, vm);
  });
});
