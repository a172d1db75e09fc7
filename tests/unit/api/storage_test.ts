// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { changeLun, lunRecords } from "../../../lib/registry/lun_record.ts";
import { LunFences } from "../../../lib/vm/luns/lun_fences.ts";
import { SharedStorage } from "../../support/shared_storage.ts";
import type { IoPause } from "../../../lib/host/io_errors.ts";
import { HostState } from "../../../lib/model/enums.ts";
import { lunId, NOT_ALLOWED, type PoolFault, poolId } from "../../../lib/model/storage/pool.ts";
import type { PoolUseCases, UsedLun, UsedPool } from "../../../lib/vm/interfaces/use_cases.ts";
import type { VolumePoolUseCases } from "../../../lib/vm/interfaces/volume_pools.ts";
import type { PoolJson, PoolListJson } from "../../../lib/wire/storage.ts";
import { ApiCluster } from "../../support/api_cluster.ts";
import { apiFixture, HERE } from "../../support/api_fixture.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const [WEB, DB] = [numberedUuid(1), numberedUuid(2)];
const SILENT: PoolFault = { health: "silent", reason: "storage /vms has not answered for 12 s" };

function pool(path: string, more: Partial<UsedPool> = {}): UsedPool {
  return {
    path,
    kind: "nfs",
    type: "nfs4",
    source: `nas:${path}`,
    figures: { capacity: 4096, free: 1024, latency: 3, ts: 7 },
    fault: undefined,
    flaws: [],
    lease: 15,
    vms: [],
    ...more,
  };
}

function poolsOf(
  list: readonly UsedPool[],
  paused: ReadonlyMap<string, IoPause> = new Map(),
  luns: readonly UsedLun[] = [],
): PoolUseCases {
  return {
    list: () => list,
    luns: () => Promise.resolve(luns),
    discover: () => assert.fail("no portal is asked"),
    volumeUsers: () => new Map(),
    paused: () => paused,
  };
}

function lun(name: string, more: Partial<UsedLun> = {}): UsedLun {
  const path = `/dev/disk/by-id/wwn-0x${name}`;
  return { name, path, sizeMiB: 8, refusal: "no administrator has allowed it to VMs", vms: [], ...more };
}

Deno.test("a pool is shown with its hosts and VMs, and with the hosts that do not answer", async () => {
  const pause = { name: "db", why: "no space is left for /vms/ds/db.raw", since: 5 };
  const overrides = [
    { pools: poolsOf([pool("/vms", { fault: SILENT, vms: [WEB] }), pool("/vms/ds/fast")]) },
    { pools: poolsOf([pool("/vms", { vms: [DB, WEB] })], new Map([[DB, pause]])) },
    {}, // an earlier version
  ];
  await using cluster = await ApiCluster.start(3, (at) => overrides[at] ?? {});
  const [one, two, three] = [cluster.host(0), cluster.host(1), cluster.host(2)];
  for (const host of [one, two]) {
    const { items, paused, missing }: PoolListJson = await (await host.call("GET", "/storage")).json();
    const [own, fast] = items;
    assert.deepEqual(items.map(({ path, health }) => [path, health]), [
      ["/vms", "silent"],
      ["/vms/ds/fast", "not_mounted"],
    ]);
    assert.deepEqual([own?.free, own?.lease, own?.source, own?.vms], [1024, 15, "nas:/vms", [WEB, DB]]);
    const seen = new Map(own?.hosts.map(({ host, health, reason }) => [host, [health, reason]]));
    assert.deepEqual(seen, new Map([[one.uuid, ["silent", SILENT.reason]], [two.uuid, ["ok", ""]]]));
    assert.equal(fast?.hosts.find(({ host }) => host === two.uuid)?.health, "not_mounted");
    assert.deepEqual(paused, [{ vm: DB, host: two.uuid, why: pause.why, since: 5 }]);
    assert.deepEqual(missing.map(({ host }) => host), [three.uuid]);
    assert.match(missing[0]?.reason ?? "", /^not known: it runs an earlier version/);
  }
  const alone: PoolListJson = await (await one.call("GET", `/storage?host=${two.uuid}&path=ms`)).json();
  assert.deepEqual(alone.items.map(({ path, hosts }) => [path, hosts.length]), [["/vms", 1]]);
  assert.deepEqual(alone.missing, []);

  const found: PoolJson = await (await two.call("GET", `/storage/${poolId("/vms/ds/fast")}`)).json();
  assert.equal(found.path, "/vms/ds/fast");
  const none = await one.call("GET", `/storage/${poolId("/vms/ds/slow")}`);
  assert.equal(none.status, 404);
  assert.match((await none.json()).detail, /no host has it; it is not known what .* has/);
});

Deno.test("a LUN is shown with the hosts that reach it, whatever its path is there; a host's own disks are not", async () => {
  const mapper = "/dev/mapper/data";
  const luns = [
    [lun("600a01", { vms: [WEB] }), lun("600a02"), lun("600a03"), lun("600a04", { refusal: undefined })],
    [lun("600a01", { path: mapper, refusal: undefined, vms: [DB] }), lun("600a02")],
  ];
  await using cluster = await ApiCluster.start(2, (at) => ({ pools: poolsOf([], undefined, luns[at]) }));
  const [one, two] = [cluster.host(0), cluster.host(1)];
  const list: PoolListJson = await (await two.call("GET", "/storage")).json();
  assert.deepEqual(list.luns.map(({ source, health, vms }) => [source, health, vms]), [
    ["600a01", "not_allowed", [WEB, DB]],
    ["600a02", "not_allowed", []],
    ["600a04", "ok", []],
  ]);
  const [shared] = list.luns;
  const seen = new Map(shared?.hosts.map(({ host, health, source }) => [host, [health, source]]));
  assert.deepEqual(seen.get(two.uuid), ["ok", mapper]);
  assert.deepEqual(seen.get(one.uuid), ["not_allowed", "/dev/disk/by-id/wwn-0x600a01"]);
  assert.deepEqual([shared?.capacity, "free" in (shared ?? {})], [8, false]);

  const found: PoolJson = await (await one.call("GET", `/storage/${shared?.uuid}`)).json();
  assert.equal(found.source, "600a01");
  const own: PoolListJson = await (await two.call("GET", `/storage?host=${one.uuid}`)).json();
  assert.equal(own.luns.length, 4);
});

/** A host with the pool "san" on LUN 600a01, which has the volumes a and b. */
function withVolumes(
  users: Readonly<Record<string, string>>,
  luns: readonly UsedLun[],
  added: string[] = [],
) {
  const volumes = ["b", "a"].map((name) => ({ name, identity: "", bytes: 2 << 20, tags: [] }));
  const report = { bytes: 8 << 20, freeBytes: 4 << 20, volumes, ts: 7, latency: 3 };
  const unused = () => assert.fail("nothing is removed");
  const volumePools: VolumePoolUseCases = {
    list: () => Promise.resolve([{ name: "san", lun: "600a01", report }]),
    add: (name, path) => Promise.resolve(void added.push(`${name} ${path}`)),
    forget: unused,
    deleteVolume: unused,
  };
  return {
    volumePools,
    pools: { ...poolsOf([], undefined, luns), volumeUsers: () => new Map(Object.entries(users)) },
  };
}

Deno.test("a pool of volumes is listed in the place of its LUN, where earlier hosts do not look", async () => {
  const luns = [lun("600a01", { refusal: undefined })];
  const overrides = [
    withVolumes({ "/dev/virtxd.san/a": WEB }, luns),
    withVolumes({ "/dev/virtxd.san/b": DB }, luns),
    { pools: poolsOf([], undefined, luns) },
  ];
  await using cluster = await ApiCluster.start(3, (at) => overrides[at] ?? {});
  const list: PoolListJson = await (await cluster.host(0).call("GET", "/storage")).json();
  const [san] = list.lvm;
  assert.deepEqual([list.items, list.luns, list.lvm.length], [[], [], 1]);
  assert.deepEqual([san?.path, san?.capacity, san?.free, san?.vms], ["/dev/virtxd.san", 8, 4, [WEB, DB]]);
  assert.deepEqual(san?.volumes, [{ name: "a", size: 2, vm: WEB }, { name: "b", size: 2, vm: DB }]);
  const unfit = san?.hosts.filter(({ health }) => health !== "ok").map(({ host }) => host);
  assert.deepEqual(unfit, [cluster.host(2).uuid]);
});

Deno.test("a LUN only becomes a pool if each host that answers could use it", async () => {
  const fit = (name: string) => lun(name, { refusal: undefined });
  const luns = [
    ["600a01", "600a02", "600a03", "600a04", "600a05"].map(fit),
    [fit("600a02"), lun("600a03", { refusal: NOT_ALLOWED }), lun("600a04", { refusal: "it is mounted" })],
  ];
  const added: string[] = [];
  await using cluster = await ApiCluster.start(2, (at) => withVolumes({}, luns[at] ?? [], added));
  const add = (name: string) => cluster.host(0).call("POST", `/storage/${lunId(name)}/pool`, { name: "new" });
  const refusals = {
    "600a01": /is already pool san/,
    "600a03": /virtx storage allow 600a03/,
    "600a04": /it is mounted/,
    "600a05": /does not reach the LUN/,
    "600a06": /no host that answers has it/,
  };
  for (const [name, why] of Object.entries(refusals)) {
    assert.match((await (await add(name)).json()).detail, why);
  }
  assert.equal((await (await add("600a02")).json()).path, "/dev/virtxd.new");
  assert.deepEqual(added, ["new /dev/disk/by-id/wwn-0x600a02"]);
});

Deno.test("the fence of an iSCSI disk is refused for its own reason", async () => {
  const path = "iscsi://192.0.2.5/iqn.2026-01.test.lab:disks/1";
  const unused = () => assert.fail("nothing is changed");
  const { call } = apiFixture({
    pools: poolsOf([], undefined, [lun("600a01", { path, refusal: undefined })]),
    luns: {
      states: () => Promise.resolve(() => undefined),
      assign: unused,
      fence: unused,
      wipe: unused,
      checkWipe: unused,
    },
  });
  const { detail } = await (await call("PUT", `/storage/${lunId("600a01")}/fence`, { fence: true })).json();
  assert.match(detail, /^Cannot fence .*a fence needs the kernel's/);
});

Deno.test("the ETag of a LUN guards its fence", async () => {
  await using shared = await SharedStorage.create();
  const { devices, leases } = shared.storage();
  const records = lunRecords(shared.tree);
  const storage = { devices, paths: { worldWideName: () => "600a01" } };
  const fences = new LunFences({ host: HERE, lunRecords: records, storage, leases });
  const unused = () => assert.fail("only the fence is changed");
  const { call } = apiFixture({
    pools: poolsOf([], undefined, [lun("600a01", { refusal: undefined })]),
    luns: {
      states: () => Promise.resolve(() => ({ guard: "host", assigned: HERE })),
      assign: unused,
      fence: (path, isOn, _vms, mode) => fences.set(path, isOn, [], mode),
      wipe: unused,
      checkWipe: unused,
    },
  });
  const id = lunId("600a01");
  const headers = { "if-match": `${(await call("GET", `/storage/${id}`)).headers.get("etag")}` };
  for (const [host, status] of [[HERE, 204], [undefined, 412]] as const) {
    await changeLun(records, id, () => ({ host }));
    assert.equal((await call("PUT", `/storage/${id}/fence`, { fence: false }, headers)).status, status);
  }
});

Deno.test("a user who may see only one host is told what that one sees", async () => {
  const pools = poolsOf([pool("/vms")]);
  await using cluster = await ApiCluster.start(2, { pools });
  const [one, two] = [cluster.host(0), cluster.host(1)];
  const user = { kind: "user", name: "watch", role: "viewer", scope: { hosts: [two.uuid] } } as const;
  const ask = async (path: string) => {
    const from = { loopback: false, principal: user, client: () => "192.0.2.7" };
    return await one.app.fetch(new Request(`http://virt1${path}`), from);
  };
  for (const path of ["/storage", `/storage?host=${two.uuid}`]) {
    const { items, missing }: PoolListJson = await (await ask(path)).json();
    assert.deepEqual([items.map(({ hosts }) => hosts.map(({ host }) => host)), missing], [[[two.uuid]], []]);
  }
  assert.deepEqual((await (await ask(`/storage?host=${one.uuid}`)).json()).items, []);
  const { hosts }: PoolJson = await (await ask(`/storage/${poolId("/vms")}`)).json();
  assert.deepEqual(hosts.map(({ host }) => host), [two.uuid]);
});

Deno.test("a host that has failed is listed among those that do not answer", async () => {
  await using cluster = await ApiCluster.start(2, { pools: poolsOf([pool("/vms")]) });
  const [one, two] = [cluster.host(0), cluster.host(1)];
  cluster.turn(1, HostState.failed);
  const { items, missing }: PoolListJson = await (await one.call("GET", "/storage")).json();
  assert.deepEqual(items.map(({ hosts }) => hosts.length), [1]);
  assert.deepEqual(missing.map(({ host }) => host), [two.uuid]);
});

Deno.test("a pool without figures has none, and a query is checked", async () => {
  const { call } = apiFixture({
    pools: poolsOf([pool("/vms", { figures: undefined, fault: SILENT, lease: undefined })]),
  });
  const { items: [only] }: PoolListJson = await (await call("GET", "/storage")).json();
  assert.ok(only && !("free" in only) && !("capacity" in only) && !("lease" in only));
  assert.equal(only.ts, 0);
  for (const path of ["/storage?host=virt1", "/storage?kind=nfs", "/storage/vms"]) {
    assert.equal((await call("GET", path)).status, 400, path);
  }
});
