// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { checkPool } from "../../lib/storage/pool_check.ts";
import { must } from "../../scripts/command.ts";
import { until } from "../../scripts/lab/until.ts";
import { numberedUuid } from "../support/vm_info.ts";
import { bundledAgent, NfsClient } from "../long/support/nfs_client.ts";
import { NfsServer } from "../long/support/nfs_server.ts";

/** Longer than advised. With less, a guest on a busy machine might miss it. */
const LEASE_S = 30;
const PATIENCE_MS = 600_000;
const IMAGE = "/vms/ds/web.qcow2";
const FAST = "/vms/ds/fast";

/** The verdicts of `virtx storage check`, as texts. */
async function check(path: string, clients: readonly NfsClient[]): Promise<string[]> {
  const { verdicts } = await checkPool(path, {
    names: new Map(clients.map(({ name }) => [name, name])),
    ask: async (hosts, step) => {
      const asked = clients.filter(({ name }) => hosts.includes(name));
      return new Map(
        await Promise.all(asked.map(async (one) => [one.name, await one.call("step", step)] as const)),
      );
    },
  });
  return verdicts.map(({ verdict, problems }) => [verdict, ...problems].join(": "));
}

Deno.test("virtxd's modules on real NFSv4: Debian's kernel as two clients of nfs-ganesha", async (t) => {
  await using held = new AsyncDisposableStack();
  const server = held.use(await NfsServer.start(LEASE_S));
  const agent = await bundledAgent();
  const boots = await Promise.allSettled(
    ["a", "b"].map(async (name) => held.use(await NfsClient.boot(name, server, agent))),
  );
  const [a, b] = boots.map((boot) => boot.status === "fulfilled" ? boot.value : assert.fail(boot.reason));
  assert.ok(a && b);

  await t.step("the kernel tells the lease time and the name of the client", async () => {
    const pool = await a.call("pool", "/vms");
    assert.deepEqual(
      [pool?.kind, pool?.lease, pool?.client, pool?.flaws],
      ["nfs", LEASE_S, "host name a", []],
    );
    assert.ok(pool?.warnings?.some(({ code }) => code === "long_lease"));
  });

  await t.step(
    "a host sees at once what another has created, changed and removed; the kernel's cache does not",
    async () => {
      /** What b believes, first by its cache and then by virtxd's way, which also corrects the cache. */
      const sizes = async () => [
        await b.call("size", "cached", "ds/web/disks/one"),
        await b.call("size", "current", "ds/web/disks/one"),
      ];
      assert.deepEqual(await sizes(), [null, null]);
      await a.guest.must("mkdir -p /vms/ds/web/disks; printf 1 > /vms/ds/web/disks/one");
      assert.deepEqual(await sizes(), [null, 1], "its directories are new");
      await a.guest.must("printf 23 >> /vms/ds/web/disks/one");
      assert.deepEqual(await sizes(), [1, 3], "it has grown");
      await a.guest.must("mv /vms/ds/web/disks/one /vms/ds/web/trashed");
      assert.deepEqual(await sizes(), [3, null], "it has moved away");
      await a.guest.must("printf 4567 > /vms/ds/web/disks/one");
      assert.equal(
        await b.call("unlink", "ds/web/disks/one"),
        true,
        "it is removed although it was cached as missing",
      );
      assert.equal(await a.call("size", "current", "ds/web/disks/one"), null);
    },
  );

  await t.step("revalidations that overlap see as much, on every level of a path", async () => {
    const sizeAfter = async (change: string) => {
      await a.guest.must(`cd /vms/ds; ${change}`);
      return [
        await b.call("size", "cached", "ds/db/x/y/one"),
        await b.call("size", "overlapping", "ds/db/x/y/one"),
      ];
    };
    assert.deepEqual(await sizeAfter("true"), [null, null]);
    assert.deepEqual(await sizeAfter("mkdir -p db/x/y; printf 1 > db/x/y/one"), [null, 1]);
    assert.deepEqual(await sizeAfter("printf 23 >> db/x/y/one"), [1, 3]);
    assert.deepEqual(await sizeAfter("mv db/x/y/one db/old; printf 4567 > db/x/y/one"), [3, 4]);
    assert.deepEqual(await sizeAfter("rm db/x/y/one"), [4, null]);
    assert.deepEqual(await sizeAfter("printf 1 > db/x/y/one"), [null, 1]);

    assert.deepEqual(await b.call("missing", "overlapping", "ds/db/x/z"), ["ds/db/x/z"]);
    await a.guest.must("mkdir /vms/ds/db/x/z");
    assert.deepEqual(await b.call("missing", "overlapping", "ds/db/x/z"), []);
    await a.guest.must("cd /vms/ds; mv db moved; ln -s moved db");
    assert.deepEqual(await b.call("missing", "cached", "ds/db/x/z"), []);
    await assert.rejects(b.call("missing", "overlapping", "ds/db/x/z"), /is a symbolic link/);
  });

  await t.step("a host finds a VM that another has just registered", async () => {
    const [host, vm] = [numberedUuid(1), numberedUuid(2)];
    assert.equal(await b.call("registered", "current", host, vm), null);
    await a.guest.must(`mkdir -p /vms/xml/${host}; printf '<domain/>' > /vms/xml/${host}/${vm}.xml`);
    assert.equal(await b.call("registered", "cached", host, vm), null);
    assert.equal(await b.call("registered", "current", host, vm), "<domain/>");
  });

  await t.step("a host that joins finds the cluster that another has just begun", async () => {
    assert.equal(await b.call("founder"), null);
    await a.call("claim", numberedUuid(9), "a");
    assert.equal(await b.call("size", "cached", ".virtxd/cluster.json"), null);
    assert.equal(await b.call("founder"), "a");
  });

  await t.step("of two hosts that want the same records at the same time, one gets each", async () => {
    const keys = Array.from({ length: 20 }, (_, number) => numberedUuid(number));
    const taken = await Promise.all([a, b].map((one) => one.call("take", keys, one.name)));
    assert.deepEqual(taken.flat().sort(), keys.toSorted());
  });

  await t.step("a pool that one host has just added is no plain directory for another", async () => {
    await a.guest.must("mkdir /vms/fast /vms/copy");
    await a.mount("/vms/fast", FAST);
    await b.call("requireMounted", `${FAST}/disk.raw`); // it caches that there is no record
    assert.deepEqual(
      (await a.call("step", { step: "add", path: FAST, check: numberedUuid(3) })).problems,
      [],
    );
    await assert.rejects(b.call("requireMounted", `${FAST}/disk.raw`), /no file system is mounted/);
  });

  await t.step("the check passes on the same storage, and fails on a copy with the same id", async () => {
    assert.deepEqual(await check("/vms", [a, b]), ["ok", "ok"]);
    await a.guest.must(`cp -a ${FAST}/.virtxd /vms/copy`);
    await b.mount("/vms/copy", FAST);
    assert.match((await check(FAST, [a, b]))[1] ?? "", /^failed: .* not the same storage as on a/);
    await b.guest.must(`umount --lazy ${FAST}`);
    await b.mount("/vms/fast", FAST, "vers=4.2,soft");
    const [onA, onB = ""] = await check(FAST, [a, b]);
    assert.equal(onA, "ok");
    assert.match(onB, /^failed: .* the option soft: [^:]*$/);
    for (const one of [a, b]) await one.guest.must(`umount --lazy ${FAST}`);
  });

  await t.step("two hosts with one name fail the check", async () => {
    await b.guest.must("hostname a"); // the mount keeps the name that it was made with, so no state is lost
    for (const verdict of await check("/vms", [a, b])) {
      assert.match(verdict, /^failed: .* the same host name a:/);
    }
    await b.guest.must("hostname b");
  });

  await must(["qemu-img", "create", "-q", "-f", "qcow2", `${server.directory.path}/web.qcow2`, "8M"]);
  await a.guest.must(`cp ${server.directory.path}/web.qcow2 ${IMAGE}
    qemu-io -f qcow2 -c 'write 0 4k' -c flush -c 'sleep 3600000' ${IMAGE} &`);
  await b.call("size", "current", "ds/web.qcow2");
  const isLocked = async () =>
    /Failed to get .* lock/.test((await b.guest.run(`qemu-img info ${IMAGE}`)).stderr);
  await until(
    "QEMU to hold the image",
    async () => {
      const { stdout } = await a.guest.run("cat /proc/locks");
      return (stdout.includes("OFDLCK") && await isLocked()) || undefined;
    },
    PATIENCE_MS,
    3_000,
  );

  await t.step("a crash of the server is told, and neither a write nor a lock is lost", async () => {
    await b.call("write", "before", "one");
    await server.crash();
    await until(
      "the hang to be told",
      async () => /has not answered/.test(await b.call("refusal")) || undefined,
      PATIENCE_MS,
      2_000,
    );
    await assert.rejects(b.call("write", "refused", "two"), /has not answered/);
    await server.resume();
    await until(
      "the storage to answer",
      () => b.call("write", "after", "three").then(() => true, () => undefined),
      PATIENCE_MS,
      2_000,
    );
    assert.equal(await a.guest.must("cat /vms/before /vms/after; test ! -e /vms/refused"), "onethree");
    assert.ok(await isLocked(), "the client has reclaimed QEMU's lock");
    assert.deepEqual(await check("/vms", [a, b]), ["ok", "ok"]);
  });

  await t.step(
    "after a power cut, a start waits until the server has freed the lock, and says so",
    async (t) => {
      const starting = b.call("start", IMAGE);
      const waitsFor = await until(
        "the start to wait",
        async () => await b.call("waitsFor") || undefined,
        PATIENCE_MS,
        2_000,
      );
      assert.equal(waitsFor, "the storage to free the locks of host lost");
      await a.guest.cutPower();
      const cut = performance.now();
      await b.call("hostLost");
      await starting;
      await t.step(
        `it took ${Math.round((performance.now() - cut) / 1_000)} s, with a lease of ${LEASE_S} s`,
        () => {},
      );
    },
  );

  await t.step("a unique id takes the place of the host name", async () => {
    await b.guest.must("echo clone > /sys/module/nfs/parameters/nfs4_unique_id");
    assert.equal((await b.call("pool", "/vms"))?.client, "nfs4_unique_id clone");
  });
});
