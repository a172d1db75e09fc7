// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { HostState } from "../../lib/model/enums.ts";
import type { Lease } from "../../lib/model/lease.ts";
import { leaseKey } from "../../lib/model/storage/lease_key.ts";
import type { Vm } from "../../lib/model/vm.ts";
import { kill } from "../../scripts/lab/faults/processes.ts";
import { until } from "../../scripts/lab/until.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { untilHeld, untilJoined } from "../lab/support/leased_lab.ts";
import { Traveller } from "../lab/support/migration_cluster.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { Victim } from "../lab/support/victim.ts";
import { disk, LEASED, SMALL_VMDEF } from "../support/vmdef_examples.ts";

/** A host fails after 24 s, and is dead after 84 s. */
const FAST = { args: ["--lease-io-timeout", "3"] };
const PATIENCE_MS = 240_000;

Deno.test("the leases of a host that has lost its power expire, or an administrator breaks them", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, sanlock: true });
  await using cluster = await LabCluster.start(lab, FAST);
  const cli = await CliHost.set(cluster, 2);
  await untilJoined(cluster);
  const [web, db] = [
    await Traveller.idle(cluster, "web", LEASED),
    await Traveller.idle(cluster, "db", LEASED),
  ];
  const api = cluster.daemon(2);
  const register = ({ vm }: Traveller) => api.json("PUT", `/vms/${vm}/register`, { host: cluster.uuid(2) });
  const untilHolderIs = (state: string) =>
    until(
      `the holder to be ${state}`,
      async () => {
        const { items } = await api.json<{ items: Lease[] }>("GET", "/leases");
        return items.find(({ key }) => key === db.vm)?.holder?.state === state || undefined;
      },
      PATIENCE_MS,
      1_000,
    );
  for (const vm of [web, db]) await vm.start();

  await t.step("the lease of a host that renews it is not broken, whatever is said", async () => {
    await untilHolderIs("live");
    const { code, stderr } = await cli.sh("virtx lease break web --host-is-off virt1");
    assert.notEqual(code, 0);
    assert.match(stderr, /host virt1 holds lease \S+; stop what uses it there/);
  });

  await lab.host(1).crash();
  await until(
    "virt2 to miss virt1",
    async () => await cluster.cstate(2, 1) === HostState.failed || undefined,
    PATIENCE_MS,
  );

  await t.step("while the host fails, only the word that this very host is off breaks them", async () => {
    await untilHolderIs("failing");
    await assert.rejects(register(web), {
      code: "lease_held",
      message: /has stopped renewing it.* 84 s after/,
    });
    assert.notEqual((await cli.sh("virtx lease break web")).code, 0);
    assert.notEqual((await cli.sh("virtx lease break web --host-is-off virt2")).code, 0);
    const said = await cli.must("virtx lease break web --host-is-off virt1");
    assert.equal(said.match(/taken from virt1/g)?.length, 2, said);
    assert.match(await cli.must("cat /var/lib/virtxd/audit/*"), new RegExp(`host ${cluster.uuid(1)} is off`));
    await register(web);
    await web.start(2);
    await untilHeld(lab.host(2), [web.vm, leaseKey("/vms/ds/web.qcow2") ?? ""]);
  });

  await t.step("when it is dead, its lease is the proof for a take-over", async () => {
    // The word has freed all leases of that host.
    await cluster.boot(1, FAST);
    await db.start(1);
    await lab.host(1).crash();
    await untilHolderIs("dead");
    assert.match(await cli.must("virtx lease list"), /^db +vm +expired +virt1 /m);
    await register(db);
    await api.says("the lease proves that the guest has ended");
    await db.start(2);
  });

  await t.step(
    "guests that have outlived sanlock are told, and keep their host from joining again",
    async () => {
      await kill(lab.host(2), "sanlock");
      await lab.lab.boot(lab.host(2));
      await api.says("guests run without their leases");
      assert.equal((await api.json<Vm>("GET", `/vms/${web.vm}`)).guard, "lost");
      await web.powerOff(2);
      await assert.rejects(web.start(2), { code: "leases_unavailable", message: /has lost: db; stop them/ });
      await db.powerOff(2);
      await web.start(2);
      assert.equal((await api.json<Vm>("GET", `/vms/${web.vm}`)).guard, "lease");
    },
  );
});

Deno.test("virtxd may be killed at each step with leases", async (t) => {
  await using lab = await TestLab.up({ hosts: 1, sanlock: true });
  const host = lab.host(1);
  await using victim = new Victim(host);
  const files = async () =>
    (await host.exec(["sh", "-c", "cd /vms; find lock .lock.* -type f || true"])).trim().split("\n").sort();
  const always = ["lock/.ids/1", "lock/__VIRTX__DISKS__", "lock/timing.json"];

  for (const point of ["lockspace.formatted", "lockspace.published", "lockid.claimed"]) {
    await t.step(`joining, at ${point}`, () => victim.startAndKillAt(point));
  }
  await victim.start();

  const starting = [
    "lease.formatted",
    "lease.published",
    "boot.leases_made",
    "boot.leases_defined",
    "boot.leases_taken",
  ];
  const deleting = [
    "delete.committed",
    "lease.unlinked",
    "lease.unlinked:2",
    "delete.deleted",
    "delete.released",
  ];
  for (const [at, point] of starting.entries()) {
    await t.step(`a start at ${point}, and a deletion at ${deleting[at]}`, async () => {
      const path = `/vms/ds/vm${at}.qcow2`;
      const vmdef = {
        ...SMALL_VMDEF,
        ...LEASED,
        name: `vm${at}`,
        osdisk: disk(path, { man: 1, prov: 1, size: 8 }),
      };
      const vm = await victim.daemon.json<string>("POST", "/vms", { vmdef, host: "" });
      const keys = [vm, leaseKey(path) ?? ""];
      await victim.killAt(point, (daemon) => daemon.json("POST", `/vms/${vm}/runstate/boot`));
      await victim.start();
      if ((await host.status()).guests === 0) await victim.daemon.json("POST", `/vms/${vm}/runstate/boot`);
      await untilHeld(host, keys);
      assert.deepEqual(await files(), [...always, ...keys.map((key) => `lock/${key}/${key}`)].sort());
      await victim.daemon.json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
      await victim.killAt(
        deleting[at] ?? "",
        (daemon) => daemon.json("DELETE", `/vms/${vm}`, { deletestorage: true }),
      );
      await victim.start();
      await untilHeld(host, []);
      assert.deepEqual(await files(), always);
      assert.deepEqual(await victim.daemon.json("GET", "/leases/keys"), { items: [] });
    });
  }
});
