// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import type { CommandOutput } from "../../scripts/command.ts";
import type { LabHost } from "../../scripts/lab/host.ts";
import { find } from "../../scripts/lab/images.ts";
import { until } from "../../scripts/lab/until.ts";
import { LabDaemon } from "./support/lab_daemon.ts";
import { borrowLab } from "./support/shared_lab.ts";
import { TestLab } from "./support/test_lab.ts";

/** Runs a line of the client on the host, by the socket that it finds for itself. */
async function virtx(host: LabHost, line: string): Promise<CommandOutput> {
  return await host.run(["bash", "-c", `cd /tmp; export HOME=/tmp\n${line}`], { timeoutMs: 120_000 });
}

async function must(host: LabHost, line: string): Promise<string> {
  const { code, stdout, stderr } = await virtx(host, line);
  assert.equal(code, 0, `${line}: ${stderr}`);
  return stdout;
}

Deno.test("an export makes a second VM beside the first, and both run, with nothing in common on the network", async (t) => {
  await using lab = await borrowLab({ hosts: 1 });
  const host = lab.cluster.host(1);
  await host.exec(["ln", "-sf", "virtxd", "/usr/local/bin/virtx"]);
  const flags = "--cpu-model maximum --memory 64MiB --disk size=16MiB --net bridge=br0 --genid auto";
  await must(host, `virtx vm create --name db1 ${flags}`);
  await must(host, "virtx vm export db1 > db1.yaml && virtx vm create db1.yaml --name db2");
  await must(host, "virtx vm start db1 db2");
  assert.equal((await must(host, "virtx vm list --state running -o name")).trim(), "db1\ndb2");
  const [one, two] = await Promise.all(["db1", "db2"].map(async (name) => {
    const { def } = JSON.parse(await must(host, `virtx vm get ${name} -o json`));
    // Unlike an export, vm get does not wait for sizes.
    const [{ size }] = JSON.parse(await must(host, `virtx vm export ${name} -o json`)).disks;
    return { mac: def.nets[0].mac, genid: def.genid, disk: def.disks[0].path, size };
  }));
  assert.ok(one && two);
  assert.deepEqual(
    [one.disk, two.disk, one.size, two.size],
    ["/vms/ds/db1/disk0.qcow2", "/vms/ds/db2/disk0.qcow2", "16MiB", "16MiB"],
  );
  for (const key of ["mac", "genid"] as const) {
    assert.match(String(one[key]), /^[0-9a-f:-]{17,36}$/);
    assert.notEqual(one[key], two[key]);
  }
  // The same without the other name would take what db1 has, and says whose it is.
  const again = await virtx(host, "virtx vm create db1.yaml");
  assert.equal(again.code, 5);
  assert.match(again.stderr, /disk 1 path: VM "db1" \([0-9a-f-]+\) uses disk "\/vms\/ds\/db1\/disk0\.qcow2"/);
  assert.match(
    again.stderr,
    /^ {2}name: a VM named "db1" already exists on virt1 \([0-9a-f-]+\); choose another/m,
  );
  await must(
    host,
    "virtx vm create --name db1 --memory 64MiB --disk size=16MiB,path=/vms/ds/o.qcow2 --allow-duplicate-name",
  );
  const which = await virtx(host, "virtx vm stop db1");
  assert.equal(which.code, 5);
  const [, uuid] = /^ {2}([0-9a-f-]{36}) {2}virt1\/db1 {2}poweroff$/m.exec(which.stderr) ?? [];
  await must(host, `virtx vm delete ${uuid?.slice(0, 9)} --yes`);
  await must(host, "virtx vm kill virt1/db1 --yes");

  await t.step("the file that made a VM keeps its disks and addresses", async () => {
    const yaml =
      "name: app1\nmemory: 128MiB\ngenid: auto\ndisks: [size: 16MiB]\nnets: [bridge: br0]\ncustom: {tier: app}";
    await must(host, `echo '${yaml}' > app.yaml; virtx vm create -f app.yaml`);
    const update = (flags = "") => must(host, `virtx vm update app1 app.yaml ${flags} 2>&1`);
    for (const before of ["true", "virtx vm start app1", "virtx snapshot create app1 one"]) {
      await must(host, before);
      assert.match(await update(), /^(No|Nothing) changes\.\n$/, before);
    }
    await must(host, "sed -i s/128MiB/192MiB/ app.yaml");
    assert.match(await update(), /^memory: 128 MiB → 192 MiB\napp1: /);
    assert.match(await update(), /^(No|Nothing) changes\.\n$/);
    await must(host, "virtx vm kill app1 --yes && virtx vm update app1 --disk size=32MiB");
    assert.match((await virtx(host, "virtx vm update app1 app.yaml")).stderr, /leaves out disk .*--yes/);
    assert.match(await update("--yes"), /disk1\.qcow2: removed/);
    assert.match(await must(host, "virtx vm update app1 --disk size=32MiB"), /disk2\.qcow2: added/);
  });
});

Deno.test("a dry run says what the host, its libvirt and its storage would say, and nothing is written", async () => {
  await using lab = await TestLab.up({ hosts: 1, certified: true });
  const host = lab.host();
  await using _daemon = await LabDaemon.start(host);
  await host.exec(["ln", "-sf", "virtxd", "/usr/local/bin/virtx"]);
  // Whoever looks whether a disk has a record of its owner or last owner makes the directory of these.
  // A host looks at the records of hosts now and then, for which it makes a name and removes it.
  const left = ["-path", "/vms/.virtxd/hosts*", "-prune", "-o", "-path", "/vms/.virtxd/disks"];
  const listing = () =>
    find(host, "/vms", ...left, "-o", "-path", "/vms/.virtxd/last-owners", "-o", "-print");
  // After its start, the host publishes its platform and lists itself as a CA holder, in the background.
  const before = await until("the host's own records", async () => {
    const access = await host.run(["cat", "/vms/.virtxd/access/latest.json"]);
    const files = await listing();
    const isPublished = access.stdout.includes("holders") && /\/platforms\/.*\/1\.json$/m.test(files);
    return isPublished && !/\.tmp$/m.test(files) ? files : undefined;
  }, 60_000);
  const wrong =
    "virtx vm create --name a --cpu-model Westmeer --memory 900GiB --disk /vms/ds/missing.qcow2 " +
    "--disk size=64TiB,prov=thick --net bridge=br77 --net network=nonet";
  const { code, stderr } = await virtx(host, `${wrong} --dry-run`);
  assert.equal(code, 1, stderr);
  for (
    const line of [
      /^refused: disk 1 path: .*missing\.qcow2.*$/m,
      /^refused: disk 2 size: thick disks need 64 TiB at once, but [\d.]+ [MGT]iB are free/m,
      /^refused: CPU model: libvirt on this host has no CPU model "Westmeer" \(did you mean "Westmere"\?\)$/m,
      /^warning: memory size: it can never start here: this host has [\d.]+ [MGT]iB/m,
      /^warning: NIC 1 name: .*no bridge "br77"/m,
      /^warning: NIC 2 name: .*no active network "nonet"/m,
      /^Host .* would refuse this\.$/m,
    ]
  ) assert.match(stderr, line);
  const real = await virtx(host, wrong);
  assert.equal(real.code, 64);
  assert.match(real.stderr, /for 3 reasons/);
  assert.equal(await listing(), before);
  const unknown = await virtx(
    host,
    "virtx vm create --name a --memory 64MiB --disk size=8MiB --host virt9 --dry-run",
  );
  assert.equal(unknown.code, 4);
  assert.match(unknown.stderr, /There is no host "virt9"/);
  const fine = await virtx(
    host,
    "virtx vm create --name a --cpu-model maximum --memory 64MiB --disk size=8MiB --net bridge=br0 --dry-run",
  );
  assert.deepEqual(
    [fine.code, fine.stderr.includes("can do this; nothing was done")],
    [0, true],
    fine.stderr,
  );
  assert.equal(await listing(), before);
  const surprising =
    "virtx vm create --name a --cpu-model maximum --memory 64MiB --disk size=8MiB --net bridge=br77";
  assert.match(
    await must(host, surprising),
    /^a: created, .*; it cannot start here: there is no bridge "br77"/,
  );
  for (const line of ["virtx host get virt1", "virtx cluster status"]) {
    // A host leaves out what its storage does not tell within half a second.
    await until(`${line} to tell how much is left`, async () => {
      const { code, stdout } = await virtx(host, line);
      return (code === 0 && /Storage left +[\d.]+ [MGT]iB/.test(stdout)) || undefined;
    }, 60_000);
  }
});
