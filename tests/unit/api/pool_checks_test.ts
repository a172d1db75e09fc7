// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../lib/diagnostics/log.ts";
import { HostState } from "../../../lib/model/enums.ts";
import { VirtxError } from "../../../lib/model/error.ts";
import { poolId } from "../../../lib/model/storage/pool.ts";
import { PosixError } from "../../../lib/posix/errno.ts";
import { Libc } from "../../../lib/posix/libc.ts";
import { LocalFiles } from "../../../lib/posix/local_files.ts";
import { Tree } from "../../../lib/posix/tree.ts";
import { PoolProbe, type PoolProbeOptions } from "../../../lib/storage/pool_probe.ts";
import { PoolWatch } from "../../../lib/storage/pool_watch.ts";
import { Pools } from "../../../lib/storage/pools.ts";
import type { HostVerdict } from "../../../lib/wire/pool_checks.ts";
import type { PoolListJson } from "../../../lib/wire/storage.ts";
import { until } from "../../../scripts/lab/until.ts";
import { ApiCluster } from "../../support/api_cluster.ts";
import { TempDir } from "../../support/temp_dir.ts";
import { numberedUuid } from "../../support/vm_info.ts";

const FAST = "/vms/ds/fast";
const CHECK = `/storage/${poolId(FAST)}/check`;

/** A host with real files and locks. Only its list of mounts is made up. */
class Host implements Disposable {
  /** The options with which it has the pool mounted, or undefined if it has not. */
  options: string | undefined = "rw,vers=4.2,hard";
  type = "nfs4";
  vms: readonly string[] = [];
  readonly files: LocalFiles;
  readonly pools: Pools;
  readonly health = new Health();
  readonly watch: PoolWatch;
  readonly probe: PoolProbe;

  constructor(libc: Libc, root: string, public name: string, times: Partial<PoolProbeOptions> = {}) {
    const kernel = {
      readKernelFile: () =>
        `36 21 0:50 / ${root} rw - nfs4 nas:/vms rw,vers=4.2,hard\n` +
        (this.options === undefined
          ? ""
          : `37 36 0:51 / ${root}/ds/fast rw - ${this.type} nas:/fast ${this.options}\n`),
      findKernelFile: (path: string) => path.endsWith("/hostname") ? this.name : undefined,
    };
    this.files = new LocalFiles(libc);
    const tree = new Tree(root, this.files);
    const pools = this.pools = new Pools({ libc: kernel, tree });
    const others = { fault: () => undefined, clock: Date.now, health: this.health, log: silentLogger };
    this.watch = new PoolWatch({ libc: kernel, tree, pools, ...others });
    this.probe = new PoolProbe({ tree, watch: this.watch, pools, ...times });
  }

  [Symbol.dispose](): void {
    this.watch[Symbol.dispose]();
    this.probe[Symbol.dispose]();
  }
}

/**
 * Hosts with an API.
 * @param storages which storage each has. "old" is a host with an earlier version.
 */
async function scene(...storages: readonly string[]) {
  await using held = new AsyncDisposableStack();
  const [libc, directory] = [held.use(Libc.open()), held.use(await TempDir.create())];
  for (const name of storages) await Deno.mkdir(directory.at(`${name}/ds/fast`), { recursive: true });
  const all = storages.map((name, at) => held.use(new Host(libc, directory.at(name), `virt${at + 1}`)));
  const host = (at: number) => all[at] ?? assert.fail();
  held.defer(async () =>
    void await Promise.all(all.flatMap(({ watch }) => [watch.lookAt("/vms"), watch.lookAt(FAST)]))
  );
  const cluster = held.use(
    await ApiCluster.start(storages.length, (at) => ({
      pools: {
        list: () => host(at).watch.list().map((pool) => ({ ...pool, vms: host(at).vms })),
        luns: () => Promise.resolve([]),
        discover: () => assert.fail("no portal is asked"),
        volumeUsers: () => new Map(),
        paused: () => new Map(),
      },
      ...(storages[at] !== "old" &&
        {
          poolChecks: {
            probe: (step) => host(at).probe.step(step),
            failedChecks: host(at).pools.failedChecks,
            isMountPoint: (path) => host(at).pools.isMountPoint(path),
            assignHost: (path, only) => host(at).pools.assignHost(path, only),
            isBackupsOnly: (path) => host(at).pools.isBackupsOnly(path),
          },
        }),
    })),
  );
  const { call } = cluster.host(0);
  /** Each verdict as a text. */
  const verdicts = async (path = CHECK, body?: unknown) => {
    const answer = await (await call("POST", path, body)).json();
    const hosts: HostVerdict[] = answer.hosts ?? assert.fail(answer.detail);
    return hosts.map(({ verdict, problems }) => [verdict, ...problems].join(": "));
  };
  const namesIn = (name: string) =>
    Array.fromAsync(Deno.readDir(directory.at(name)), ({ name }) => name).then(
      (names) => names.sort(),
      () => [],
    );
  /** What the list says of the pool's checks. */
  const failedCheck = async (path = FAST) => {
    const { items }: PoolListJson = await (await call("GET", "/storage")).json();
    return items.find((pool) => pool.path === path)?.failed_check;
  };
  /** Keeps the locks of a host on its own machine, until the result is disposed. */
  const localLocks = (at: number) => {
    const { files } = host(at);
    const { isLocked } = files;
    files.isLocked = () => Promise.resolve(false);
    return { [Symbol.dispose]: () => void (files.isLocked = isLocked) };
  };
  const moved = held.move();
  return {
    libc,
    directory,
    cluster,
    host,
    call,
    verdicts,
    failedCheck,
    localLocks,
    namesIn,
    [Symbol.asyncDispose]: () => moved.disposeAsync(),
  };
}

Deno.test("a pool is checked and gets its id; hosts that are off or older are named, and nothing is left", async () => {
  await using s = await scene("one", "one", "old", "one");
  s.cluster.turn(3, HostState.failed);
  for (let times = 0; times < 2; times++) {
    const [one, two, older = "", off = ""] = await s.verdicts("/storage", { path: FAST });
    assert.deepEqual([one, two], ["ok", "ok"]);
    assert.match(older, /^unknown: .*earlier version/);
    assert.match(off, /^unknown: .*"virt4" is not active/);
  }
  assert.equal(
    JSON.parse(await Deno.readTextFile(s.directory.at("one/ds/fast/.virtxd/storage.json"))).path,
    FAST,
  );
  assert.deepEqual(await s.namesIn("one/ds/fast/.virtxd/checks"), []);
});

Deno.test("a host with another storage is found without any id, and the pool is not added", async () => {
  await using s = await scene("one", "copy", "one");
  const [one, two = "", three] = await s.verdicts();
  assert.deepEqual([one, three], ["ok", "ok"]);
  assert.match(two, /^failed: .* is not the same storage as on virt1, virt3/);
  const refused = await s.call("POST", "/storage", { path: FAST });
  assert.equal(refused.status, 422);
  assert.match((await refused.json()).errors[0].message, /^on virt2: .* not the same storage/);
  assert.deepEqual(await s.namesIn("one/ds/fast/.virtxd"), ["checks"]);
  assert.deepEqual(await s.namesIn("one/.virtxd/pools"), []);
});

Deno.test("of two hosts with different storages, neither is taken for the right one", async () => {
  await using s = await scene("one", "copy");
  assert.deepEqual((await s.verdicts()).map((text) => /^failed: .* as on (\w+)/.exec(text)?.[1]), [
    "virt2",
    "virt1",
  ]);
});

Deno.test("each fault is told for the host that has it", async () => {
  await using s = await scene("one", "one", "one");
  const only = async (pattern: RegExp) => {
    const [one, two = "", three] = await s.verdicts();
    assert.deepEqual([one, three], ["ok", "ok"]);
    assert.match(two, pattern);
  };
  const odd = s.host(1);
  odd.files.lock = () => Promise.resolve(-1); // its locks stay on its own machine
  odd.files.isLocked = () => Promise.resolve(false);
  await only(/^failed: it does not see the locks of virt1, virt3/);
  odd.files.write = () => Promise.reject(new PosixError("EACCES", "Permission denied"));
  await only(/^failed: .* Permission denied; NFS has to be exported with no_root_squash$/);
  odd.options = undefined;
  await only(/^failed: no file system is mounted at \/vms\/ds\/fast$/);
});

Deno.test("hosts that an NFS server takes for one client fail the check, and the list warns of them", async () => {
  await using s = await scene("one", "one", "one");
  s.host(2).name = "virt1";
  const [one = "", two, three = ""] = await s.verdicts();
  assert.match(one, /^failed: .* for virt3, which has the same host name virt1/);
  assert.equal(two, "ok");
  assert.match(three, /^failed: .* for virt1, /);
  const { items }: PoolListJson = await (await s.call("GET", "/storage")).json();
  const warned = items[0]?.hosts.filter(({ warnings }) =>
    warnings?.some(({ code }) => code === "same_client")
  );
  assert.deepEqual(warned?.map(({ host }) => host).sort(), [0, 2].map((at) => s.cluster.host(at).uuid));
});

Deno.test("checks at the same time do not disturb each other, and remove what a killed host has left", async () => {
  await using s = await scene("one", "one");
  await s.verdicts();
  const [old, young] = [1, 2].map((n) => `${numberedUuid(n)}.${numberedUuid(n)}`);
  const at = (name = "") => s.directory.at(`one/ds/fast/.virtxd/checks/${name}`);
  for (const name of [old, young]) await Deno.writeTextFile(at(name), "");
  await Deno.utime(at(old), 0, 0);
  assert.deepEqual((await Promise.all([1, 2, 3].map(() => s.verdicts()))).flat(), Array(6).fill("ok"));
  assert.deepEqual(await s.namesIn("one/ds/fast/.virtxd/checks"), [young]);
});

Deno.test("a host answers while its write hangs, and cleans up by itself if nobody ends the check", async () => {
  await using s = await scene("one");
  using host = new Host(s.libc, s.directory.at("one"), "virt2", { stepMs: 50, holdMs: 50 });
  const [hang, written] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const write = host.files.write.bind(host.files);
  host.files.write = (...args) => hang.promise.then(() => write(...args)).finally(written.resolve);
  const { problems } = await host.probe.step({ step: "write", path: FAST, check: numberedUuid(1) });
  assert.match(problems.join(), /has not answered within/);
  hang.resolve();
  await written.promise;
  const isClean = async () => (await s.namesIn("one/ds/fast/.virtxd/checks")).length === 0 || undefined;
  await until("the file to be removed", isClean, 60_000);
});

Deno.test("a pool is forgotten only if nobody uses it; until then it is listed, also after a restart", async () => {
  await using s = await scene("one", "one", "one");
  await s.verdicts("/storage", { path: FAST });
  const forget = async (query = "", path = FAST) => {
    const answer = await s.call("DELETE", `/storage/${poolId(path)}${query}`);
    return answer.status === 204 ? "done" : (await answer.json()).detail;
  };
  assert.match(await forget("", "/vms"), /keeps its records there/);
  s.host(0).options = s.host(2).options = undefined;
  s.host(1).vms = [numberedUuid(1)];
  assert.match(await forget("?force=true"), /VMs have disks there/);
  s.host(1).vms = [];
  assert.match(await forget("?force=true"), /it is mounted on virt2;/);
  s.host(1).options = undefined;

  const others = { fault: () => undefined, clock: Date.now, health: new Health(), log: silentLogger };
  const libc = { readKernelFile: () => "", findKernelFile: () => undefined };
  const tree = new Tree(s.directory.at("one"), new LocalFiles());
  using restarted = new PoolWatch({ libc, tree, pools: new Pools({ libc, tree }), ...others });
  await restarted.look();
  assert.deepEqual(restarted.list().map(({ path, fault }) => [path, fault?.health]), [[FAST, "not_mounted"]]);

  s.cluster.turn(2, HostState.failed);
  assert.match(await forget(), /not known whether virt3 uses it/);
  assert.equal(await forget("?force=true"), "done");
  assert.deepEqual(await s.namesIn("one/.virtxd/pools"), []);
  assert.deepEqual(await s.namesIn("one/ds/fast/.virtxd"), ["checks", "storage.json"]);
  assert.match(await forget(), /no host has such a file pool/);
});

Deno.test("only plain directories below /vms/ds can be added", async () => {
  await using s = await scene("one");
  for (
    const path of [
      "/vms",
      "/vms/ds",
      "/etc",
      "/vms/ds/../xml",
      "/vms/ds/a//b",
      "/vms/ds/.virtxd",
      "/vms/ds/a\n",
    ]
  ) {
    assert.equal((await s.call("POST", "/storage", { path })).status, 400, path);
  }
  assert.equal((await s.call("POST", "/storage", { path: "/vms/ds/plain" })).status, 422);
  assert.deepEqual(await s.namesIn("one/ds"), ["fast"]);
});

const DISK = `${FAST}/web/disk0.qcow2`;
const REFUSED = {
  code: "pool_locks_failed",
  message: /do not reach virt2.*virtx storage check \/vms\/ds\/fast$/,
};

Deno.test("a pool for backups needs no locks, and takes no disks until it passes with them", async () => {
  await using s = await scene("one", "one");
  const add = async (body: object, query = ""): Promise<number> =>
    (await s.call("POST", `/storage${query}`, { path: FAST, ...body })).status;
  const isListed = async (): Promise<boolean | undefined> => {
    const { items }: PoolListJson = await (await s.call("GET", "/storage")).json();
    return items.find(({ path }) => path === FAST)?.backups_only;
  };
  {
    using _ = s.localLocks(1);
    assert.equal(await add({}), 422);
    s.host(1).vms = [numberedUuid(9)];
    const refusal = await s.call("POST", "/storage", { path: FAST, backups_only: true });
    assert.match((await refusal.json()).detail, /VMs have disks there/);
    s.host(1).vms = [];
    assert.ok(await add({ backups_only: true }, "?dry_run=true") < 300);
    assert.equal(await s.host(0).pools.isBackupsOnly(FAST), false);
    assert.equal(await add({ backups_only: true }), 200);
    assert.deepEqual([await add({}), await s.verdicts()], [200, ["ok", "ok"]]);
    assert.equal(await add({ backups_only: false }), 422);
    assert.deepEqual([await isListed(), await s.failedCheck()], [true, undefined]);
    for (const at of [0, 1]) {
      await assert.rejects(s.host(at).pools.requireSharedLocks(DISK), { code: "pool_backups_only" });
      assert.deepEqual(s.host(at).health.conditions, []);
    }
  }
  assert.deepEqual([await add({ backups_only: false }), await isListed()], [200, undefined]);
  await s.host(1).pools.requireSharedLocks(DISK);
});

Deno.test("a pool for backups must still be the same storage on all hosts", async () => {
  await using s = await scene("one", "two");
  const refusal = await s.call("POST", "/storage", { path: FAST, backups_only: true });
  assert.match(await refusal.text(), /not the same storage/);
  assert.equal(await s.host(0).pools.isBackupsOnly(FAST), false);
});

Deno.test("missed locks are remembered by all hosts until the hosts that had a part pass a check", async () => {
  await using s = await scene("one", "one", "one");
  {
    using _ = s.localLocks(1);
    assert.equal((await s.call("POST", "/storage?dry_run=true", { path: FAST })).status, 422);
    assert.equal(await s.failedCheck(), undefined);
    assert.equal((await s.call("POST", "/storage", { path: FAST })).status, 422);
  }
  const failed = await s.failedCheck();
  assert.deepEqual([failed?.refuses_disks, failed?.hosts.map(({ name }) => name)], [true, ["virt2"]]);
  for (const at of [0, 1, 2]) {
    await assert.rejects(s.host(at).pools.requireSharedLocks(DISK), REFUSED);
    const problems = s.host(at).health.conditions.map((
      { code, subject, severity },
    ) => [code, subject, severity]);
    assert.deepEqual(problems, [["pool_check_failed", `pool:${FAST}`, "critical"]]);
  }
  await s.host(0).pools.requireSharedLocks("/vms/ds/faster/disk0.qcow2");

  for (const down of [1, 2]) {
    s.cluster.turn(down, HostState.failed);
    await s.verdicts();
    assert.deepEqual(await s.failedCheck(), failed);
    s.cluster.turn(down, HostState.active);
  }
  s.host(1).options = undefined;
  await s.verdicts();
  await assert.rejects(s.host(0).pools.requireSharedLocks(DISK), REFUSED);

  s.host(1).options = "rw,vers=4.2,hard";
  assert.deepEqual(await s.verdicts(), ["ok", "ok", "ok"]);
  assert.equal(await s.failedCheck(), undefined);
  assert.deepEqual(s.host(2).health.conditions, []);
  await s.host(2).pools.requireSharedLocks(DISK);
  assert.deepEqual(await s.namesIn("one/.virtxd/failed-checks"), []);
});

Deno.test("a failure stays with its file system, and does not pass to another one at the same path", async () => {
  await using s = await scene("one", "one");
  {
    using _ = s.localLocks(1);
    await s.verdicts();
  }
  const [pool, aside] = [s.directory.at("one/ds/fast"), s.directory.at("aside")];
  await Deno.rename(pool, aside);
  await Deno.mkdir(pool);
  await s.host(0).pools.requireSharedLocks(DISK);
  assert.deepEqual(await s.verdicts(), ["ok", "ok"]);
  await Deno.remove(pool, { recursive: true });
  await Deno.rename(aside, pool);
  await assert.rejects(s.host(0).pools.requireSharedLocks(DISK), REFUSED);
});

Deno.test("a host that times out, or loses its lock to a restart, proves no failure", async () => {
  await using s = await scene("one", "one");
  const { files, probe } = s.host(1);
  const { write } = files;
  files.write = () => Promise.reject(new VirtxError("storage_unavailable", "it does not answer"));
  assert.match((await s.verdicts())[1] ?? "", /^failed: it does not answer/);
  assert.equal(await s.failedCheck(), undefined);

  files.write = write;
  const step = probe.step.bind(probe);
  probe.step = async (request) => {
    if (request.step === "end") await step(request); // it no longer knows the check, as after a restart
    return await step(request);
  };
  using _ = s.localLocks(0);
  assert.match((await s.verdicts())[0] ?? "", /^failed: it does not see the locks of virt2/);
  assert.equal(await s.failedCheck(), undefined);
  await s.host(0).pools.requireSharedLocks(DISK);
});

Deno.test("other failures are a problem that refuses no disk, and /vms remembers its own", async () => {
  await using s = await scene("one", "one");
  s.host(1).options = "rw,vers=4.2,soft";
  await s.verdicts();
  const failed = await s.failedCheck();
  assert.equal(failed?.refuses_disks, false);
  assert.match(failed.hosts[0]?.problems[0] ?? "", /option soft/);
  assert.deepEqual(s.host(0).health.conditions.map(({ severity }) => severity), ["warning"]);
  await s.host(0).pools.requireSharedLocks(DISK);

  using _ = s.localLocks(1);
  await s.verdicts(`/storage/${poolId("/vms")}/check`);
  await assert.rejects(s.host(0).pools.requireSharedLocks("/vms/ds/a.qcow2"), { code: "pool_locks_failed" });
  await s.host(0).pools.requireSharedLocks(DISK);
});

Deno.test("a check that passes does not erase a failure that was found after it began", async () => {
  await using s = await scene("one", "one");
  const { probe } = s.host(1);
  const step = probe.step.bind(probe);
  probe.step = async (request) => {
    if (request.step === "end") {
      probe.step = step;
      using _ = s.localLocks(1);
      await s.verdicts();
    }
    return await step(request);
  };
  assert.deepEqual(await s.verdicts(), ["ok", "ok"]);
  await assert.rejects(s.host(0).pools.requireSharedLocks(DISK), REFUSED);
});

Deno.test("a local pool passes its check, though other hosts lack it or have their own", async () => {
  await using s = await scene("one", "two", "three");
  for (const at of [0, 1]) s.host(at).type = "ext4";
  s.host(2).options = undefined;
  s.host(2).watch.forget(FAST);
  await Promise.all([0, 1, 2].map((at) => s.host(at).watch.lookAt(FAST)));
  assert.deepEqual(await s.verdicts(), ["ok", "ok"]);
  // Adding it would make all hosts expect one and the same file system.
  assert.equal((await s.call("POST", "/storage", { path: FAST })).status, 422);

  s.host(1).options = undefined;
  await s.host(1).watch.lookAt(FAST);
  assert.deepEqual(await s.verdicts(), ["ok", `failed: no file system is mounted at ${FAST}`]);
});
