// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { LOCKSPACE } from "../../lib/model/lease.ts";
import { imageKey } from "../../lib/model/storage/lease_key.ts";
import type { Vm } from "../../lib/model/vm.ts";
import { kill } from "../../scripts/lab/faults/processes.ts";
import { untilShown } from "./support/ha_status.ts";
import { LabCluster } from "./support/lab_cluster.ts";
import { untilHeld, untilJoined } from "./support/leased_lab.ts";
import { Lun } from "./support/lun.ts";
import { TestLab } from "./support/test_lab.ts";
import { disk, LEASED, SMALL_VMDEF } from "../support/vmdef_examples.ts";

const PATH = "/dev/mapper/data";
const LUN_KEY = "3600140500000000000000000000000c4";
const ARGS = ["--block-devices", "/dev/mapper/*", "--lease-io-timeout", "5"];

/** libvirt releases the leases of a paused guest, and takes them again when it is resumed. */
Deno.test("the leases of guests that are paused or off", async (t) => {
  await using lun = await Lun.create(8, `naa.${LUN_KEY.slice(1)}`);
  await using lab = await TestLab.up({ hosts: 1, sanlock: true });
  const host = lab.host(1);
  await lun.map(host, PATH);
  await using cluster = await LabCluster.start(lab, { args: ARGS });
  await untilJoined(cluster);
  const api = () => cluster.daemon(1);
  const boot = (vm: string) => api().json("POST", `/vms/${vm}/runstate/boot`);
  const end = (vm: string) => api().json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
  const resume = (vm: string) => api().json("DELETE", `/vms/${vm}/runstate/pause`);
  const guard = async (vm: string) => (await api().json<Vm>("GET", `/vms/${vm}`)).guard;
  const pause = async (vm: string) => {
    await api().json("POST", `/vms/${vm}/runstate/pause`);
    await untilHeld(host, []);
  };
  const onFile = (name: string) => ({
    ...SMALL_VMDEF,
    ...LEASED,
    name,
    osdisk: disk(`/vms/ds/${name}.qcow2`, { man: 1, prov: 1, size: 8 }),
  });
  const create = (vmdef: unknown) => api().json<string>("POST", "/vms", { vmdef, host: "" });
  /** Runs a step with a new guest, which is ended afterwards. */
  const withGuest = (name: string, vmdef: unknown, test: (vm: string) => Promise<void>) =>
    t.step(name, async () => {
      const vm = await create(vmdef);
      await using _guest = { [Symbol.asyncDispose]: () => end(vm).then(() => {}, () => {}) };
      await boot(vm);
      await test(vm);
    });

  await withGuest("a guest has its leases again after a dump of its memory", onFile("dumped"), async (vm) => {
    await api().json("POST", `/vms/${vm}/dump`);
    await untilHeld(host, [vm, imageKey("/vms/ds/dumped.qcow2") ?? ""]);
    assert.equal(await guard(vm), "lease");
  });

  await withGuest(
    "a VM that has given a LUN to another one leaves the lease of that alone",
    { ...SMALL_VMDEF, name: "giver", osdisk: disk(PATH, { man: 0 }) },
    async (giver) => {
      await end(giver);
      await api().redefine(giver, onFile("giver"));
      const taker = await create({ ...SMALL_VMDEF, name: "taker", osdisk: disk(PATH, { man: 0 }) });
      await using _guest = { [Symbol.asyncDispose]: async () => void await end(taker) };
      await boot(taker);
      await pause(taker);
      await api().json("DELETE", `/vms/${giver}`, { deletestorage: true });
      await resume(taker);
      await untilHeld(host, [taker, LUN_KEY]);
    },
  );

  await withGuest("a guest whose lease was removed does not count as guarded", onFile("bare"), async (vm) => {
    assert.equal(await guard(vm), "lease");
    await host.exec(["rm", "-r", `/vms/lock/${vm}`]);
    assert.equal(await guard(vm), "lost");
    await api().json("PUT", `/vms/${vm}/ha`, { class: "home" });
    await untilShown(cluster, 1, vm, { state: "unprotected" });
    assert.equal(await guard(vm), "lost");
    await api().json("DELETE", `/vms/${vm}/ha`);
  });

  // sanlock leaves the lockspace like this if the storage is away for long. It spares guests without leases.
  await withGuest("a paused guest outlasts the loss of the lockspace", onFile("patient"), async (vm) => {
    await pause(vm);
    await host.exec(["sanlock", "client", "rem_lockspace", "-s", `${LOCKSPACE}:1:/vms/lock/${LOCKSPACE}:0`]);
    await resume(vm);
    assert.equal(await guard(vm), "lease");
  });

  await withGuest("a paused guest that has outlived sanlock is not resumed", onFile("orphan"), async (vm) => {
    await pause(vm);
    await kill(host, "sanlock");
    await lab.lab.boot(host);
    await assert.rejects(resume(vm), { message: /sanlock does not know its QEMU/ });
    assert.equal(await guard(vm), "lost");
  });

  await withGuest(
    "a VM that is about to lose its leases does not count as guarded",
    onFile("off"),
    async (vm) => {
      await end(vm);
      await cluster.startDaemon(1, { args: [...ARGS, "--leases", "off"] });
      assert.equal(await guard(vm), "records");
    },
  );
});
