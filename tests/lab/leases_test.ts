// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostState, MigrationState, MigrationType, Runstate } from "../../lib/model/enums.ts";
import { leaseKey } from "../../lib/model/lease_key.ts";
import { partition } from "../../scripts/lab/faults/packets.ts";
import { until } from "../../scripts/lab/until.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { defineOnLun, heldLeases, untilHeld, untilJoined } from "./support/leased_lab.ts";
import { Lun } from "./support/lun.ts";
import { Traveller } from "./support/migration_cluster.ts";
import { TestLab } from "./support/test_lab.ts";
import { HALTABLE, haltAt } from "./support/victim.ts";

/** Each host has the LUN by another name. */
const PATHS = ["/dev/mapper/data", "/dev/mapper/mpatha"] as const;
const LUN_KEY = "3600140500000000000000000000000c3";
/** sanlock's own timing, which a busy machine does not miss. */
const ARGS = ["--block-devices", "/dev/mapper/*"];

Deno.test("guests run under leases of sanlock", async (t) => {
  await using lun = await Lun.create(8, `naa.${LUN_KEY.slice(1)}`);
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  const [one, two] = [lab.host(1), lab.host(2)];
  for (const [at, path] of PATHS.entries()) await lun.map(lab.host(at + 1), path);
  await using cluster = await LabCluster.start(lab, { ...HALTABLE, args: ARGS });
  const boot = (n: number, vm: string) => cluster.daemon(n).json("POST", `/vms/${vm}/runstate/boot`);
  const end = (n: number, vm: string) =>
    cluster.daemon(n).json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
  const leaseFiles = async () => (await one.exec(["ls", "/vms/lock"])).trim().split("\n").sort();
  const web = await Traveller.idle(cluster, "web");
  const keys = [web.vm, leaseKey("/vms/ds/web.qcow2") ?? ""];

  await t.step("two hosts that begin together make one lockspace, and get different ids", async () => {
    await web.start(); // it waits until its host has joined
    assert.deepEqual((await untilJoined(cluster)).toSorted(), [1, 2]);
    assert.deepEqual(await leaseFiles(), [...keys, "__VIRTX__DISKS__", "timing.json"].sort());
  });

  await t.step("a guest holds its own lease and that of its managed disk, which names the VM", async () => {
    await untilHeld(one, keys);
    const file = `/vms/lock/${keys[1]}/${keys[1]}`;
    const value = await one.exec(["dd", `if=${file}`, "bs=512", "skip=2002", "count=1", "status=none"]);
    assert.equal(value.replaceAll("\0", "").trim(), web.vm);
  });

  await t.step("a paused guest holds none, and takes them again", async () => {
    await cluster.daemon(1).json("POST", `/vms/${web.vm}/runstate/pause`);
    await untilHeld(one, []);
    await cluster.daemon(1).json("DELETE", `/vms/${web.vm}/runstate/pause`);
    await untilHeld(one, keys);
  });

  await t.step("a live migration hands them over", async () => {
    await web.begin(2);
    assert.equal((await web.ended()).state, MigrationState.completed);
    await untilHeld(two, keys);
    await untilHeld(one, []);
  });

  await t.step("if only the network fails, the lease refuses a take-over, and names the host", async () => {
    {
      await using _cut = await partition([one], [two]);
      const isLost = async () => await cluster.cstate(1, 2) === HostState.failed || undefined;
      await until("virt1 to miss virt2", isLost, 120_000);
      await assert.rejects(
        cluster.daemon(1).json("PUT", `/vms/${web.vm}/register`, { host: cluster.uuid(1) }),
        {
          code: "lease_held",
          message: new RegExp(`host virt2 holds lease ${web.vm}`),
        },
      );
    }
    await cluster.complete(120_000);
    await untilHeld(two, keys);
  });

  await t.step("a cold migration keeps them in the definition, and a deletion removes them", async () => {
    await end(2, web.vm);
    await until("virt1 to see the VM on virt2", async () => {
      const { host, runstate } = await cluster.vm(1, web.vm) ?? {};
      return (host === cluster.uuid(2) && runstate === Runstate.poweroff) || undefined;
    }, 60_000);
    await web.begin(1, { migration_type: MigrationType.cold });
    assert.equal((await web.ended()).state, MigrationState.completed);
    assert.equal((await one.exec(["virsh", "dumpxml", web.vm])).match(/<lease>/g)?.length, 2);
    await cluster.daemon(1).json("DELETE", `/vms/${web.vm}`, { deletestorage: true });
    assert.deepEqual(await leaseFiles(), ["__VIRTX__DISKS__", "timing.json"]);
    await untilHeld(one, []);
  });

  await t.step("a LUN needs no named host, and is wiped under its lease", async () => {
    const vmdef = { ...SMALL_VMDEF, name: "wiped", osdisk: disk(PATHS[0], { man: 1 }) };
    const vm = await cluster.daemon(1).json<string>("POST", "/vms", { vmdef, host: cluster.uuid(1) });
    await lun.assign(cluster, 2);
    await boot(1, vm);
    await until("the list to tell the guard of the LUN", async () => {
      const { guard } = await cluster.daemon(1).json<{ guard?: string }>("GET", `/storage/${lun.id}`);
      return guard === "lease" || undefined;
    }, 60_000);
    await end(1, vm);
    await untilHeld(one, []);
    await lun.fill();
    await haltAt(one, "wipe.step");
    const deleted = cluster.daemon(1).json("DELETE", `/vms/${vm}`, { deletestorage: true, wipe: "zero" });
    deleted.catch(() => {}); // it is awaited below
    await cluster.daemon(1).says("halted at a fault point");
    await untilHeld(one, [LUN_KEY]);
    await haltAt(one, "");
    cluster.daemon(1).process.kill("SIGCONT");
    await deleted;
    assert.equal(await lun.filledMiB(), 0);
    assert.deepEqual(await leaseFiles(), ["__VIRTX__DISKS__", "timing.json"]);
    await cluster.daemon(1).json("DELETE", `/storage/${lun.id}/host`);
  });

  const first = await defineOnLun(cluster, 1, "lun1", PATHS[0]);

  await t.step("a LUN has one lease by whatever path, which also stops virsh", async () => {
    await boot(1, first);
    await untilHeld(one, [first, LUN_KEY]);
    const xml = (await one.exec(["virsh", "dumpxml", "--inactive", first])).replaceAll(PATHS[0], PATHS[1]);
    await two.exec(["tee", "/tmp/copy.xml"], { stdin: xml });
    await assert.rejects(two.exec(["virsh", "create", "/tmp/copy.xml"]), /Failed to acquire lock/);
    await end(1, first);
  });

  await t.step("a start is refused by name if a process that no record knows holds the LUN", async () => {
    await untilHeld(one, []);
    const lease = `__VIRTX__DISKS__:${LUN_KEY}:/vms/lock/${LUN_KEY}/${LUN_KEY}:0`;
    await two.startDaemon("holder", ["sanlock", "client", "command", "-r", lease, "-c", "/bin/sleep", "600"]);
    await untilHeld(two, [LUN_KEY]);
    await assert.rejects(boot(1, first), {
      code: "lease_held",
      message: new RegExp(`^Cannot start VM "lun1": host virt2 holds lease ${LUN_KEY}`),
    });
    await two.stopDaemon("holder");
    await untilHeld(two, []);
  });

  await t.step("a libvirt that ignores leases never counts as a guard", async () => {
    const conf = "/etc/libvirt/qemu.conf";
    await one.exec(["sed", "-i", "s/^lock_manager/#lock_manager/", conf]);
    await one.stopDaemon("libvirtd");
    await lab.lab.boot(one);
    await cluster.startDaemon(1, { args: ARGS }); // `auto` remembers
    const refusal = { code: "leases_unavailable", message: /libvirt ignores them; set lock_manager/ };
    await assert.rejects(boot(1, first), refusal);
    await one.exec(["sed", "-i", "s/^#lock_manager/lock_manager/", conf]); // libvirt does not read it again
    await assert.rejects(boot(1, first), { code: "leases_unavailable", message: /has ignored its leases/ });
    assert.equal((await one.status()).guests, 0);
  });

  await t.step("with leases off, a VM loses them at its next start", async () => {
    await cluster.startDaemon(1, { args: [...ARGS, "--leases", "off"] });
    await boot(1, first);
    assert.doesNotMatch(await one.exec(["virsh", "dumpxml", first]), /<lease>/);
    assert.deepEqual(await heldLeases(one), []);
    assert.deepEqual(await leaseFiles(), ["__VIRTX__DISKS__", "timing.json"]);
  });
});
