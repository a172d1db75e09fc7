// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TwoSites } from "../../../lab/support/two_sites.ts";
import { dependentSteps } from "../../../support/dependent_steps.ts";

const CREATE = "virtx vm create --cpu-model maximum --memory 64MiB -q --name";
const START_ORDER = ["db", "app", "cache"];
const DELAY_S = 3;

Deno.test("many VMs are replicated by a selector, with maps and a start order", async (t) => {
  const step = dependentSteps(t);
  await using sites = await TwoSites.up();
  const [a, b] = [sites.desk(1), sites.desk(2)];
  for (const [desk, pool] of [[a, "fast"], [b, "slow"]] as const) {
    await desk.must(`mkdir /vms/p /vms/ds/${pool} && mount --bind /vms/p /vms/ds/${pool}`);
    await desk.must(`virtx storage add ${pool}`);
  }
  const uuids = new Map<string, string>();
  const create = async (name: string, flags: string) =>
    void uuids.set(name, (await a.must(`${CREATE} ${name} ${flags}`)).trim());
  const replicated = async (n: number) =>
    (await sites.desk(n).must("virtx replica list -o name")).trim().split("\n");
  const untilCopied = async (n: number, names: readonly string[]) => {
    for (const name of names) await sites.until(n, name, ({ synced }) => synced > 0);
  };
  const requireStartOrder = async (n: number) => {
    const [db = 0, app = 0, cache = 0] = await Array.fromAsync(START_ORDER, async (name) => {
      const pid = `$(cat /run/libvirt/qemu/${uuids.get(name)}.pid)`;
      return Number(await sites.desk(n).must(`sed 's/.*) //' /proc/${pid}/stat | cut -d' ' -f20`)) / 100;
    });
    assert.ok(app - db >= DELAY_S && cache > app, `started at ${[db, app, cache]}`);
  };
  const requireDb = async (n: number, pool: string, network: RegExp) => {
    const xml = await sites.desk(n).must(`virsh dumpxml --inactive ${uuids.get("db")}`);
    const files = xml.match(/(?<=<source file=')[^']+/g) ?? [];
    assert.deepEqual(files.map((file) => file.startsWith(`/vms/ds/${pool}/`)), [false, true], `${files}`);
    assert.match(xml, network);
  };

  await step("a selector covers the VMs that match, except those that it excludes", async () => {
    const gold = "--tag tier=gold --disk size=1MiB";
    const order = `--start-order 1 --start-delay ${DELAY_S}s`;
    await create("db", `${gold} --disk size=1MiB,pool=fast --net bridge=br0 ${order} --start`);
    await create("app", `${gold} --start-order 2 --start`);
    await create("scratch", gold);
    await create("cache", "--disk size=1MiB --start");
    const maps = "--pool fast=slow --net br0=network:default";
    await a.must(`virtx vm replicate -l tier=gold --exclude scratch --to b --every 1d ${maps}`);
    assert.deepEqual(await replicated(1), ["app", "db"]);
    assert.match(await a.must("virtx remote list"), /tier=gold/);
  });

  await step("and, with the same settings, those that match later", async () => {
    await a.must("virtx vm update cache --tag tier=gold");
    await untilCopied(1, START_ORDER);
    assert.deepEqual((await sites.replica(1, "cache"))?.pools, { "/vms/ds/fast": "/vms/ds/slow" });
    assert.deepEqual(await replicated(2), ["app", "cache", "db"]);
  });

  await step("one that cannot be replicated is a problem, until it is excluded", async () => {
    await create("raw", "--tag tier=gold --disk /vms/ds/raw.raw,size=1MiB");
    await a.shows("virtx problem list -o json", /replica_missing[^]*is a raw file/);
    await a.must("virtx vm replicate -l tier=gold --exclude raw --exclude scratch");
    await a.shows("virtx problem list -o json | grep -c replica_missing", /^0/);
  });

  await step("a replication that was ended stays so", async () => {
    await create("ended", "--tag tier=gold --disk size=1MiB");
    await untilCopied(1, ["ended"]);
    await a.must("virtx replica delete ended --yes && virtx vm replicate -l tier=gold --keep 1");
    await create("witness", "--tag tier=gold --disk size=1MiB");
    await untilCopied(1, ["witness"]);
    assert.equal((await sites.replica(1, "witness"))?.keep, 1);
    await a.must("virtx replica delete witness --yes && virtx remote update b --remove-selector tier=gold");
    assert.deepEqual(await replicated(1), ["app", "cache", "db"]);
    await sites.refuses(1, "virtx remote update b --remove-selector tier=gold", /no such selector/);
  });

  await step("a map that has no effect is pointed out", async () => {
    const said = await a.must("virtx vm replicate app --pool fsat=slow");
    assert.match(said.replace(/\s+/g, " "), /fsat, which is no file pool.*stay in their pools/);
  });

  await step("a switchover follows the start order and the maps", async () => {
    await a.must("virtx vm switchover app cache db --force --yes");
    await requireStartOrder(2);
    await requireDb(2, "slow", /<source network='default'/);
    await untilCopied(2, START_ORDER);
  });

  await step("so does the promotion of a whole site, by the reversed maps", async () => {
    await sites.hosts.killDaemon(2); // a refused connection is quicker than a timeout
    for (const name of START_ORDER) await b.must(`virsh destroy ${uuids.get(name)}`);
    await a.must("virtx replica promote --from b --confirm-down --yes");
    await requireStartOrder(1);
    await requireDb(1, "fast", /<source bridge='br0'/);
  });
});
