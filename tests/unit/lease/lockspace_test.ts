// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { CallQueue } from "../../../lib/lease/call_queue.ts";
import type { LeaseEngine, Place } from "../../../lib/lease/engine.ts";
import { HostIds } from "../../../lib/lease/host_ids.ts";
import { HostSetup } from "../../../lib/lease/host_setup.ts";
import { Leases } from "../../../lib/lease/leases.ts";
import { LockDirectory } from "../../../lib/lease/lock_directory.ts";
import { Lockspace, type LockspaceOptions } from "../../../lib/lease/lockspace.ts";
import type { LeaseHostState } from "../../../lib/model/lease.ts";
import { leaseKey } from "../../../lib/model/storage/lease_key.ts";
import { noFault } from "../../../lib/std/fault.ts";
import { ALWAYS_MOUNTED } from "../../../lib/storage/mount.ts";
import { writeLease, writeLockspace } from "../../support/sanlock_lease.ts";
import { SharedStorage } from "../../support/shared_storage.ts";
import { numberedUuid } from "../../support/vm_info.ts";

/** The decisions of a host. tests/lab/leases_test.ts has the real sanlock. */
function hostOn(shared: SharedStorage, n: number, options: Partial<LockspaceOptions> = {}) {
  const { tree } = shared;
  const hostUuid = numberedUuid(n);
  const state = { hasPlugin: true, fireTimeoutS: 60, place: undefined as Place | undefined, loads: 0 };
  const engine: Partial<LeaseEngine> = {
    hasFireTimeout: () => Promise.resolve(true),
    place: () => Promise.resolve(state.place),
    formatLockspace: (path) => Deno.writeTextFile(path, hostUuid),
    join: (_path, id) => Promise.resolve(void (state.place = { id, phase: "joined" })),
  };
  const health = new Health();
  const all: LockspaceOptions = {
    mode: "auto",
    ioTimeoutS: n,
    hostUuid,
    memory: tree.at(`${hostUuid}.leases`),
    setup: {
      libvirtUsesSanlock: () => Promise.resolve(state.hasPlugin),
      fireTimeoutS: () => Promise.resolve(state.fireTimeoutS),
    },
    directory: new LockDirectory({
      tree,
      hostUuid,
      group: () => Promise.resolve(undefined),
      fault: noFault,
    }),
    ids: new HostIds(tree),
    engine: () => (state.loads++, Promise.resolve(engine as LeaseEngine)),
    storage: ALWAYS_MOUNTED,
    guests: () => [],
    joined() {},
    health,
    log: silentLogger,
    ...options,
  };
  /** Starts a new process of the host, and lets it look once. */
  const look = async () => {
    using lockspace = new Lockspace(all);
    await lockspace.start();
    const isUsed = await lockspace.isUsed();
    if (isUsed) await lockspace.look();
    return { isUsed, member: lockspace.member, fault: lockspace.fault };
  };
  return { state, health, look, engine, options: all };
}

Deno.test("hosts that begin at the same instant get one lockspace, one timing, and ids of their own", async () => {
  await using shared = await SharedStorage.create();
  const found = await Promise.all([1, 2, 3, 4, 5].map((n) => hostOn(shared, n).look()));
  assert.deepEqual(found.map(({ member, fault }) => member?.id ?? fault).sort(), [1, 2, 3, 4, 5]);
  const maker = await Deno.readTextFile(shared.at("/vms/lock/__VIRTX__DISKS__"));
  for (const { member } of found) assert.equal(numberedUuid(member?.timing.ioTimeoutS ?? 0), maker);
  assert.deepEqual(
    [...Deno.readDirSync(shared.tree.root)].filter(({ name }) => name.startsWith(".lock")),
    [],
  );
});

Deno.test("a host keeps its id, and takes none that a host of the prototype has stored", async () => {
  await using shared = await SharedStorage.create();
  await Deno.mkdir(shared.at("/vms/lock"));
  await writeLockspace(shared, 1, 1n, true);
  await Deno.mkdir(shared.at(`/vms/xml/${numberedUuid(9)}`), { recursive: true });
  await Deno.writeTextFile(shared.at(`/vms/xml/${numberedUuid(9)}/lockid`), "1\n");
  for (let start = 0; start < 2; start++) assert.equal((await hostOn(shared, 1).look()).member?.id, 2);
  assert.equal(await Deno.readTextFile(shared.at(`/vms/xml/${numberedUuid(1)}/lockid`)), "2\n");
  const joined = hostOn(shared, 2);
  joined.state.place = { id: 1234, phase: "joined" }; // by the prototype, which it ran before
  assert.equal((await joined.look()).member?.id, 1234);
});

Deno.test("auto loads nothing without the plugin, and never falls back after it has used leases", async () => {
  await using shared = await SharedStorage.create();
  const host = hostOn(shared, 1);
  host.state.hasPlugin = false;
  assert.deepEqual([(await host.look()).isUsed, host.state.loads], [false, 0]);
  host.state.hasPlugin = true;
  assert.equal((await host.look()).fault, undefined);
  host.state.hasPlugin = false;
  assert.match((await host.look()).fault ?? "", /libvirt ignores them/);
  assert.match(host.health.conditions[0]?.reason ?? "", /no guest can start under leases/);
  assert.equal((await hostOn(shared, 1, { mode: "off" }).look()).isUsed, false);
  assert.equal((await host.look()).isUsed, false);
});

Deno.test("a host whose watchdog has another time does not join", async () => {
  await using shared = await SharedStorage.create();
  await hostOn(shared, 1).look();
  const other = hostOn(shared, 2);
  other.state.fireTimeoutS = 30;
  assert.match((await other.look()).fault ?? "", /30 s here and 60 s in the cluster/);
  assert.equal(other.state.place, undefined);
});

Deno.test("a lockspace that is gone is not made anew, since hosts may still be in it", async () => {
  await using shared = await SharedStorage.create();
  await hostOn(shared, 1).look();
  await Deno.remove(shared.at("/vms/lock/__VIRTX__DISKS__"));
  assert.match((await hostOn(shared, 2).look()).fault ?? "", /is gone/);
  await Deno.remove(shared.at("/vms/lock"), { recursive: true });
  for (const n of [1, 3]) assert.match((await hostOn(shared, n).look()).fault ?? "", /is gone/);
  await Deno.remove(shared.at(`/vms/xml/${numberedUuid(1)}/lockid`));
  assert.match((await hostOn(shared, 1).look()).fault ?? "", /is gone/);
  assert.equal((await hostOn(shared, 3).look()).fault, undefined);
});

Deno.test("links on the storage do not lead a host to files of its own", async () => {
  await using shared = await SharedStorage.create();
  const own = shared.tree.at("own");
  await Deno.mkdir(own, { mode: 0o700 });
  await Deno.symlink(own, shared.tree.at(`.lock.${numberedUuid(1)}`));
  const { fault } = await hostOn(shared, 1).look();
  assert.equal(((await Deno.stat(own)).mode ?? 0) & 0o7777, 0o700);
  assert.equal(fault, undefined);
  await Deno.remove(shared.at("/vms/lock/.ids"), { recursive: true });
  await Deno.symlink(own, shared.at("/vms/lock/.ids"));
  assert.match((await hostOn(shared, 2).look()).fault ?? "", /is a symbolic link/);
  assert.deepEqual([...Deno.readDirSync(own)], []);
});

Deno.test("the word that a host is off breaks its lease only after it has missed its renewals", async () => {
  await using shared = await SharedStorage.create();
  const { engine, options } = hostOn(shared, 1);
  const holder = { id: 7, generation: 1, state: "live" as LeaseHostState };
  const key = leaseKey("/vms/ds/a.raw") ?? "";
  const revoked: number[] = [];
  Object.assign(
    engine,
    {
      hosts: () => Promise.resolve([holder]),
      owner: () => Promise.resolve(holder),
      acquire: () => Promise.resolve(new AsyncDisposableStack()),
      hostLeases: () =>
        Promise.resolve([{ id: 7, generation: 1, ioTimeoutS: 1, stamp: 5n, proof: undefined }]),
      revoke: (_path, { id }) => Promise.resolve(revoked.push(id) > 0),
    } satisfies Partial<LeaseEngine>,
  );
  const setup = Object.assign(new HostSetup(), options.setup, { group: () => Promise.resolve(undefined) });
  using leases = new Leases({ tree: shared.tree, hostUuid: options.hostUuid, use: { ...options, setup } });
  await leases.requireReady();
  await writeLease(shared, "/vms/ds/a.raw", holder.id);
  // sanlock says "unknown" of every other host right after this one has joined.
  for (holder.state of ["live", "unknown"] as const) {
    await assert.rejects(leases.break(key, "7"), { code: "lease_held" }, holder.state);
  }
  const patience = /may be alive; .* try again: sanlock needs up to 8 s to notice that$/;
  await assert.rejects(leases.requireFree([key]), { message: patience });
  assert.equal(revoked.length, 0);
  holder.state = "failing";
  await assert.rejects(leases.requireFree([key]), { message: /by virtx lease break \w+ --host-is-off 7$/ });
  await leases.break(key, "7");
  assert.deepEqual(revoked, [7]);
});

Deno.test("a call that hangs takes one thread, and those that gave up behind it are never made", async () => {
  const queue = new CallQueue("silent");
  const [hung, undone] = [Promise.withResolvers<number>(), Promise.withResolvers<number>()];
  const first = queue.run(1, () => hung.promise, (late) => Promise.resolve(undone.resolve(late)));
  await assert.rejects(first, { kind: "unavailable", message: "silent" });
  let calls = 0;
  await assert.rejects(queue.run(1, () => Promise.resolve(calls++)), { kind: "unavailable" });
  hung.resolve(7);
  assert.equal(await undone.promise, 7);
  assert.equal(await queue.always(() => Promise.resolve(calls)), 0);
});
