// SPDX-License-Identifier: GPL-2.0-or-later
/** kill -9 at every step of changes with files, LUNs, iSCSI, leases, pools and secrets. */
import assert from "node:assert/strict";
import { DiskManagement, DiskProvisioning } from "../../lib/model/enums.ts";
import { poolId } from "../../lib/model/storage/pool.ts";
import type { Vmdef } from "../../lib/model/vm.ts";
import { IscsiTarget } from "../../scripts/lab/iscsi_target.ts";
import { FuseStorage } from "../lab/support/fuse_storage.ts";
import { killTests, restingState } from "../lab/support/kill_tests.ts";
import type { LabDaemon } from "../lab/support/lab_daemon.ts";
import { heldLeases, untilHeld } from "../lab/support/leased_lab.ts";
import { Lun } from "../lab/support/lun.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { Victim } from "../lab/support/victim.ts";
import { disk, SMALL_VMDEF } from "../support/vmdef_examples.ts";
import { sweep, type SweptChange } from "./support/kill_sweep.ts";
import { IS_LONG, sampleOf } from "../support/walk_length.ts";

const CHAP = { user: "vms", password: "correct-horse-12" };
const POOL = "/vms/ds/fast";
/** The short form kills at every so many steps. */
const SHORT_STRIDE = 8;

function sweepSome(victim: Victim, change: SweptChange): Promise<void> {
  return sweep(victim, change, IS_LONG ? 1 : SHORT_STRIDE);
}

/** A host with a target of two LUNs, which VMs may use. */
async function scene(held: AsyncDisposableStack, sanlock = false) {
  const host = held.use(await TestLab.up({ hosts: 1, sanlock })).host();
  const luns = [1, 2].map((number) => ({ number, mib: 8 }));
  const target = await IscsiTarget.start(host, { luns, chap: CHAP });
  const victim = held.use(new Victim(host));
  await victim.start();
  await host.exec(["ln", "-sf", "virtxd", "/usr/local/bin/virtx"]);
  await host.exec(["virtx", "storage", "allow", `iscsi://${target.portal}/*/*`, "/dev/mapper/*", "--yes"]);
  const setSecret = (daemon: LabDaemon, value: string) =>
    daemon.json("PUT", "/secrets/san", { value, chap: { portal: target.portal, user: CHAP.user } });
  return { host, target, victim, setSecret };
}

// tests/lab/kill_test.ts is the short form of these.
if (IS_LONG) killTests(() => true);

for (const sanlock of sampleOf([true, false], 1)) {
  const kind = sanlock ? "under leases" : "without leases";
  Deno.test(`${kind}, a VM with a file, a LUN and an iSCSI disk survives kill -9 at each step`, async (t) => {
    await using devices = new AsyncDisposableStack();
    await using held = new AsyncDisposableStack();
    const { host, target, victim, setSecret } = await scene(held, sanlock);
    await setSecret(victim.daemon, CHAP.password);
    for (const n of [1, 2]) {
      const lun = devices.use(await Lun.create(8, `naa.600140500000000000000000000000e${n}`));
      await lun.map(host, `/dev/mapper/lun${n}`);
    }
    const vmdef = (n: number): Vmdef => ({
      ...SMALL_VMDEF,
      name: `db${n}`,
      osdisk: disk(`/vms/ds/os${n}.raw`, {
        man: DiskManagement.managed,
        prov: DiskProvisioning.thin,
        size: 8,
      }),
      disks: [disk(`/dev/mapper/lun${n}`), disk(target.url(n))],
    });
    let vm = "";
    const state = async () => {
      const { files, ...rest } = await restingState(host);
      const leases = sanlock ? await heldLeases(host) : [];
      const named = (names: readonly string[]) => names.map((name) => name.replaceAll(vm, "VM")).sort();
      return { ...rest, files: named(files), leases: named(leases), sessions: await target.initiators() };
    };
    const create = (daemon: LabDaemon) => daemon.json<string>("POST", "/vms", { vmdef: vmdef(1), host: "" });
    const start = (daemon: LabDaemon) => daemon.json("POST", `/vms/${vm}/runstate/boot`);
    const isRunning = async () => (await host.status()).guests > 0;
    const stop = async (daemon: LabDaemon) => {
      await daemon.json("DELETE", `/vms/${vm}/runstate/boot`, { force: 2 });
      if (sanlock) await untilHeld(host, []);
    };
    const clear = async (daemon: LabDaemon) => {
      if (await isRunning()) await stop(daemon);
      const { items } = await daemon.json<{ items: { uuid: string }[] }>("GET", "/vms");
      for (const { uuid } of items) await daemon.json("DELETE", `/vms/${uuid}`, { deletestorage: true });
    };
    const created = async (daemon: LabDaemon) => {
      await clear(daemon);
      vm = await create(daemon);
    };
    /** A VM gets its leases at its first start. */
    const used = async (daemon: LabDaemon) => {
      await created(daemon);
      if (!sanlock) return;
      await start(daemon);
      await stop(daemon);
    };
    await created(victim.daemon);

    await t.step("create", () => sweepSome(victim, { prepare: clear, act: create, state }));
    await t.step("update", () =>
      sweepSome(victim, {
        prepare: used,
        act: (daemon) => daemon.redefine(vm, vmdef(2), { deletestorage: true }),
        state,
      }));
    await t.step("delete", () =>
      sweepSome(victim, {
        prepare: used,
        act: (daemon) => daemon.json("DELETE", `/vms/${vm}`, { deletestorage: true }),
        state,
      }));
    await t.step("start", () =>
      sweepSome(victim, {
        prepare: created,
        act: start,
        finish: async (daemon) => await isRunning() || await start(daemon),
        state,
      }));
  });
}

Deno.test(
  "a pool can be added and forgotten after kill -9 at each step of that",
  { ignore: !IS_LONG },
  async (t) => {
    await using held = new AsyncDisposableStack();
    const { host, victim } = await scene(held);
    let mount: FuseStorage | undefined;
    const unmount = async () => {
      await mount?.[Symbol.asyncDispose]();
      mount = undefined;
    };
    held.defer(unmount);
    const isListed = async (daemon: LabDaemon) =>
      (await daemon.json<{ items: unknown[] }>("GET", `/storage?path=${POOL}`)).items.length > 0;
    const add = (daemon: LabDaemon) => daemon.json("POST", "/storage", { path: POOL });
    const forget = (daemon: LabDaemon) => daemon.json("DELETE", `/storage/${poolId(POOL)}`);
    const forgetIfListed = async (daemon: LabDaemon) => await isListed(daemon) && await forget(daemon);
    const mountNew = async (daemon: LabDaemon) => {
      await unmount();
      await forgetIfListed(daemon);
      await host.exec(["sh", "-ec", `rm -rf /srv/fast; mkdir -p /srv/fast ${POOL}`]);
      mount = await FuseStorage.mount(host, { from: "/srv/fast", at: POOL });
    };
    const state = async (daemon: LabDaemon) => {
      const { stdout } = await host.run([
        "sh",
        "-c",
        "ls -A /vms/.virtxd/pools; ls /srv/fast/.virtxd/*.json",
      ]);
      return { isListed: await isListed(daemon), files: stdout };
    };

    await t.step("add", () => sweepSome(victim, { prepare: mountNew, act: add, finish: add, state }));
    await t.step("forget", () =>
      sweepSome(victim, {
        async prepare(daemon) {
          await mountNew(daemon);
          await add(daemon);
          await unmount();
        },
        act: forget,
        finish: forgetIfListed,
        state,
      }));
  },
);

Deno.test("a secret is changed completely or not at all, after kill -9 at each step", async (t) => {
  await using held = new AsyncDisposableStack();
  const { host, target, victim, setSecret } = await scene(held);
  const secrets = async (daemon: LabDaemon) =>
    (await daemon.json<{ items: { name: string }[] }>("GET", "/secrets")).items.map(({ name }) => name);
  const remove = (daemon: LabDaemon) => daemon.json("DELETE", "/secrets/san");
  const setRight = (daemon: LabDaemon) => setSecret(daemon, CHAP.password);
  const state = async (daemon: LabDaemon) => {
    const vmdef = { ...SMALL_VMDEF, osdisk: disk(target.url(1)) };
    const login = await daemon.json("POST", "/vms?dry_run=true", { vmdef, host: "" })
      .then(JSON.stringify, String);
    assert.doesNotMatch(daemon.process.output, /somebody has tried/);
    // A list that is decided, but not in force, would come into force with the next change.
    const unpublished =
      "cd /vms/.virtxd/access; ls -A | grep tmp; cmp $(ls -v [0-9]* | tail -n 1) latest.json";
    return {
      names: await secrets(daemon),
      login: /asks for a CHAP secret|refuses the CHAP secret|cannot decrypt/.exec(login)?.[0] ?? "works",
      unpublished: (await host.run(["sh", "-c", unpublished])).stdout,
    };
  };

  await t.step("the first one is set", () =>
    sweepSome(victim, {
      prepare: async (daemon) => (await secrets(daemon)).length > 0 && await remove(daemon),
      act: setRight,
      state,
    }));
  await t.step(
    "it is replaced",
    () =>
      sweepSome(victim, { prepare: (daemon) => setSecret(daemon, "a-wrong-password"), act: setRight, state }),
  );
  await t.step("it is deleted", () => sweepSome(victim, { prepare: setRight, act: remove, state }));
});
