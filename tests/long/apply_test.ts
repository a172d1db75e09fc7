// SPDX-License-Identifier: GPL-2.0-or-later
/** What tests/unit/cli/apply cannot show: several hosts, running guests, leases and HA. */
import assert from "node:assert/strict";
import { Ceph, RBD } from "../../scripts/lab/ceph.ts";
import { parsePoolUrl } from "../../lib/model/network_pool.ts";
import { CliHost } from "../lab/support/cli_host.ts";
import { LabCluster } from "../lab/support/lab_cluster.ts";
import { untilJoined } from "../lab/support/leased_lab.ts";
import { TestLab } from "../lab/support/test_lab.ts";

Deno.test("apply converges in one run, as every host sees it", async (t) => {
  await using lab = await TestLab.up({ hosts: 2, watchdog: true, certified: false });
  await using cluster = await LabCluster.start(lab, { args: ["--lease-io-timeout", "5"] });
  await untilJoined(cluster, [1, 2]);
  const [one, two] = [await CliHost.set(cluster, 1), await CliHost.set(cluster, 2)];
  const vm = (name: string, more: object = {}): object => ({
    name,
    state: "running",
    ha: { class: "home" },
    cpus: { model: "maximum" },
    memory: "64MiB",
    disks: [{ size: "1MiB" }],
    custom: { "virtx.anti-affinity": "web" },
    ...more,
  });
  const converge = async (...objects: object[]): Promise<void> => {
    const files = JSON.stringify([{ kind: "stack", name: "shop" }, ...objects]);
    const apply = `echo '${files}' | virtx apply - --prune --yes --force-after 1s -o json`;
    assert.notEqual(await one.must(apply), "[]\n");
    assert.equal(await one.must(`${apply} --dry-run`), "[]\n");
    await two.shows(`${apply} --dry-run`, /^\[\]$/m);
  };

  await t.step("new VMs are placed apart, started and protected", async () => {
    await converge(vm("a"), vm("b"));
    const hosts = await one.must("virtx vm list -l state=running -o 'template={host}' | sort");
    assert.equal(hosts, "virt1\nvirt2\n");
    assert.equal(JSON.parse(await one.must("virtx ha status -o json")).vms.length, 2);
  });

  await t.step("running guests get disks and another policy", async () => {
    const more = {
      disks: [{ size: "2MiB" }, { size: "3MiB" }],
      memory: "96MiB",
      ha: { class: "home", priority: 5 },
    };
    await converge(vm("a", more), vm("b", more));
  });

  await t.step("an export has no differences, also after a snapshot", async () => {
    await one.must("virtx export files && virtx snapshot create a s && virtx apply files --dry-run");
  });

  await t.step("one VM is stopped and changed, and a protected one is pruned", async () => {
    await converge(vm("b", { disks: [{ size: "2MiB" }], state: "stopped", ha: false }));
    assert.equal(await one.must("virtx vm list -o 'template={name} {state}'"), "b poweroff\n");
    assert.deepEqual(JSON.parse(await one.must("virtx ha status -o json")).vms, []);
  });

  await t.step("the pruned VM comes back running and protected", async () => {
    const [{ vmuuid: uuid }] = JSON.parse(await one.must("virtx trash list -o json"));
    const disks = [{ size: "2MiB" }, { size: "3MiB" }];
    await converge(vm("a", { disks }), vm("b", { disks: [{ size: "2MiB" }], state: "stopped", ha: false }));
    assert.equal(await one.must("virtx vm list -l state=running -o 'template={uuid}'"), `${uuid}\n`);
    assert.equal(JSON.parse(await one.must("virtx ha status -o json")).vms.length, 1);
  });

  await t.step("applies on two hosts at once take turns", async () => {
    const files = JSON.stringify([{ kind: "stack", name: "race" }].concat(
      ["r1", "r2", "r3"].map((name) => Object(vm(name, { state: "stopped", ha: false, custom: {} }))),
    ));
    const results = await Promise.all(
      [one, two].map((cli) => cli.must(`echo '${files}' | virtx apply - -o name`)),
    );
    assert.deepEqual(results.sort(), ["", "vm/r1\nvm/r2\nvm/r3\n"]);
  });

  await t.step("a host that has only just died blocks its own VMs, and no more", async () => {
    const files = JSON.stringify([
      { kind: "firewall", name: "ssh", in: ["tcp:22"] },
      ...[1, 2].map((n) => vm(`on${n}`, { host: `virt${n}`, state: "stopped", ha: false, custom: {} })),
    ]);
    await one.must(`echo '${files}' | virtx apply -`);
    await cluster.killDaemon(2);
    await cluster.host(2).crash();
    const changed = files.replace("22", "2222").replaceAll("64MiB", "96MiB");
    const { code, stdout, stderr } = await one.sh(
      `echo '${changed}' | virtx apply - -o 'template={name} {state}'`,
    );
    assert.deepEqual([code, stdout], [1, "ssh completed\non1 completed\non2 skipped\n"], stderr);
  });
});

Deno.test("apply adds pools and the VMs on them in one run, and exports no key", async () => {
  await using lab = await TestLab.up({ hosts: 1 });
  const { url, key } = (await Ceph.ofLab(lab.lab.record)).login, { servers, user } = parsePoolUrl(url);
  await using cluster = await LabCluster.start(lab);
  const cli = await CliHost.set(cluster, 1);
  await cli.must(`echo '${key}' >key && mkdir /vms/p /vms/ds/fast && mount --bind /vms/p /vms/ds/fast`);
  const apply = (more: object): string =>
    `echo '${
      JSON.stringify([
        { kind: "pool", name: "fast" },
        { kind: "pool", name: RBD, monitors: servers, user: `client.${user}`, ...more },
        {
          name: "web",
          state: "running",
          cpus: { model: "maximum" },
          memory: "64MiB",
          disks: [RBD, "/vms/ds/fast"].map((pool) => ({ size: "4MiB", pool })),
        },
      ])
    }' | virtx apply - -o json`;
  assert.match((await cli.sh(apply({}))).stderr, /key_file is needed/);
  assert.match((await cli.sh(apply({ key_file: "none" }))).stderr, /Nothing was changed.*none/s);
  assert.ok(!(await cli.must(apply({ key_file: "key" }))).includes(key));
  assert.match(await cli.must("virtx vm get web"), RegExp(`${RBD}/web.disk0.*/vms/ds/fast/web`, "s"));
  assert.equal(await cli.must(`rm key && ${apply({ key_file: "key" })}`), "[]\n");
  const files = await cli.must("virtx export files && virtx apply files --dry-run && cat files/pool/*");
  assert.ok(files.includes("monitors") && !files.includes(key), files);
});
