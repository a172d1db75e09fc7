// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { withLeases } from "../../lib/domain_xml/devices/leases.ts";
import { HostState, MigrationState, MigrationType } from "../../lib/model/enums.ts";
import { leaseKey } from "../../lib/model/storage/lease_key.ts";
import { partition } from "../../scripts/lab/faults/packets.ts";
import { startLibvirtd } from "../../scripts/lab/services.ts";
import { until } from "../../scripts/lab/until.ts";
import { dependentSteps } from "../support/dependent_steps.ts";
import { disk, LEASED, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { CliHost } from "./support/cli_host.ts";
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
  const web = await Traveller.idle(cluster, "web", LEASED);
  const step = dependentSteps(t);
  const keys = [web.vm, leaseKey("/vms/ds/web.qcow2") ?? ""];

  await step("two hosts that begin together make one lockspace, and get different ids", async () => {
    await web.start(); // it waits until its host has joined
    assert.deepEqual((await untilJoined(cluster)).toSorted(), [1, 2]);
    assert.deepEqual(await leaseFiles(), [...keys, "__VIRTX__DISKS__", "timing.json"].sort());
  });

  await step("a guest holds its own lease and that of its managed disk, which names the VM", async () => {
    await untilHeld(one, keys);
    const file = `/vms/lock/${keys[1]}/${keys[1]}`;
    const value = await one.exec(["dd", `if=${file}`, "bs=512", "skip=2002", "count=1", "status=none"]);
    assert.equal(value.replaceAll("\0", "").trim(), web.vm);
  });

  await step("lists say what guards a VM, and who holds its leases", async () => {
    const cli = await CliHost.set(cluster, 1);
    assert.match(await cli.must("virtx vm get web"), /^Locking:? +lease$/m);
    assert.match(await cli.must("virtx vm list -o wide"), /^web .* lease /m);
    assert.match(await cli.must("virtx lease list"), /^web +vm +held +virt1 .*\nweb +disk +held +virt1 /m);
    const { stderr } = await cli.sh("virtx lease break web --host-is-off virt1");
    assert.match(stderr, /host virt1 holds lease/);
    await untilHeld(one, keys);
  });

  await step("a paused guest holds none, and takes them again", async () => {
    await cluster.daemon(1).json("POST", `/vms/${web.vm}/runstate/pause`);
    await untilHeld(one, []);
    await cluster.daemon(1).json("DELETE", `/vms/${web.vm}/runstate/pause`);
    await untilHeld(one, keys);
  });

  await step("a live migration hands them over", async () => {
    await web.begin(2);
    assert.equal((await web.ended()).state, MigrationState.completed);
    await untilHeld(two, keys);
    await untilHeld(one, []);
  });

  await step("if only the network fails, the lease refuses a take-over, and names the host", async () => {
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

  await step(
    "a VM on files loses them at its next start by default, and its locks refuse a take-over",
    async () => {
      const cli = await CliHost.set(cluster, 2);
      await cli.must("virtx vm update web --remove-custom virtx.lease");
      await untilHeld(two, keys);
      await end(2, web.vm);
      await boot(2, web.vm);
      assert.deepEqual(await heldLeases(two), []);
      assert.deepEqual(await leaseFiles(), ["__VIRTX__DISKS__", "timing.json"]);
      await cli.shows(`cat /vms/.virtxd/running/${cluster.uuid(2)}`, new RegExp(web.vm));
      {
        await using _cut = await partition([one], [two]);
        const isLost = async () => await cluster.cstate(1, 2) === HostState.failed || undefined;
        await until("virt1 to miss virt2", isLost, 120_000);
        await assert.rejects(
          cluster.daemon(1).json("PUT", `/vms/${web.vm}/register`, { host: cluster.uuid(1) }),
          {
            code: "disk_in_use",
            message: /it may be running: "\/vms\/ds\/web.qcow2" is locked/,
          },
        );
      }
      await cluster.complete(120_000);
    },
  );

  await step("leases that HA gives to a running guest outlast a pause and a migration", async () => {
    await cluster.daemon(2).json("PUT", `/vms/${web.vm}/ha`, { nowatchdog: true, class: "home" });
    assert.deepEqual(await heldLeases(two), keys.toSorted());
    await cluster.daemon(2).json("DELETE", `/vms/${web.vm}/ha`);
    await cluster.daemon(2).json("POST", `/vms/${web.vm}/runstate/pause`);
    await untilHeld(two, []);
    await cluster.daemon(2).json("DELETE", `/vms/${web.vm}/runstate/pause`);
    await untilHeld(two, keys);
    await web.begin(1);
    assert.equal((await web.ended()).state, MigrationState.completed);
    await untilHeld(one, keys);
    await untilHeld(two, []);
  });

  await step("a cold migration keeps them in the definition, and a deletion removes them", async () => {
    await end(1, web.vm);
    await cluster.agreed();
    await web.begin(2, { migration_type: MigrationType.cold });
    assert.equal((await web.ended()).state, MigrationState.completed);
    assert.equal((await two.exec(["virsh", "dumpxml", web.vm])).match(/<lease>/g)?.length, 2);
    await cluster.daemon(2).json("DELETE", `/vms/${web.vm}`, { deletestorage: true });
    assert.deepEqual(await leaseFiles(), ["__VIRTX__DISKS__", "timing.json"]);
    await untilHeld(two, []);
  });

  await step("a LUN needs no named host, and is wiped under its lease", async () => {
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

  await step("a LUN has one lease by whatever path, which also stops virsh", async () => {
    await boot(1, first);
    await untilHeld(one, [first, LUN_KEY]);
    const xml = (await one.exec(["virsh", "dumpxml", "--inactive", first])).replaceAll(PATHS[0], PATHS[1]);
    await two.exec(["tee", "/tmp/copy.xml"], { stdin: xml });
    await assert.rejects(two.exec(["virsh", "create", "/tmp/copy.xml"]), /Failed to acquire lock/);
    await end(1, first);
  });

  await step(
    "a start is refused by name if a guest that no record tells of holds the LUN's lease",
    async () => {
      await untilHeld(one, []);
      const xml =
        "<domain type='qemu'><name>holder</name><memory>65536</memory><os><type>hvm</type></os></domain>";
      await two.exec(["tee", "/tmp/holder.xml"], { stdin: withLeases(xml, [LUN_KEY]) });
      await two.exec(["virsh", "create", "/tmp/holder.xml"]);
      await untilHeld(two, [LUN_KEY]);
      await assert.rejects(boot(1, first), {
        code: "lease_held",
        message: new RegExp(`^Cannot start VM "lun1": host virt2 holds lease ${LUN_KEY}`),
      });
      await two.exec(["virsh", "destroy", "holder"]);
      await untilHeld(two, []);
    },
  );

  await step("a libvirt that ignores leases never counts as a guard", async () => {
    const conf = "/etc/libvirt/qemu.conf";
    await one.exec(["sed", "-i", "s/^lock_manager/#lock_manager/", conf]);
    await one.stopDaemon("libvirtd");
    await startLibvirtd(one);
    await cluster.startDaemon(1, { args: ARGS }); // `auto` remembers
    const refusal = { code: "leases_unavailable", message: /libvirt ignores them; set lock_manager/ };
    await assert.rejects(boot(1, first), refusal);
    await one.exec(["sed", "-i", "s/^#lock_manager/lock_manager/", conf]); // libvirt does not read it again
    await assert.rejects(boot(1, first), { code: "leases_unavailable", message: /has ignored its leases/ });
    assert.equal((await one.status()).guests, 0);
    // A migration to this host would get the same objection.
    const { objection } = await cluster.daemon(1).json<{ objection: string }>("GET", "/leases");
    assert.match(objection, /qemu.conf has changed since libvirt started/);
  });

  await step("with leases off, a VM loses them at its next start", async () => {
    await cluster.startDaemon(1, { args: [...ARGS, "--leases", "off"] });
    await boot(1, first);
    assert.doesNotMatch(await one.exec(["virsh", "dumpxml", first]), /<lease>/);
    assert.deepEqual(await heldLeases(one), []);
    assert.deepEqual(await leaseFiles(), ["__VIRTX__DISKS__", "timing.json"]);
  });

  await step("a VM with leases does not migrate to a host without", async () => {
    const osdisk = disk("/vms/ds/db.qcow2", { man: 1, prov: 1, size: 8 });
    const body = { vmdef: { ...SMALL_VMDEF, ...LEASED, name: "db", osdisk }, host: cluster.uuid(2) };
    const vm = await cluster.daemon(2).json<string>("POST", "/vms", body);
    await boot(2, vm);
    await cluster.agreed();
    const options = { host: cluster.uuid(1), migration_type: MigrationType.live };
    await assert.rejects(cluster.daemon(2).json("POST", `/vms/${vm}/runstate/migrate`, options), {
      message: /virt1: the VM has leases, which cannot be used here: they are switched off/,
    });
  });
});
