// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { TwoSites } from "./support/two_sites.ts";

const SMALL = "--memory 64MiB --cpu-model maximum";

Deno.test("a VM gets the pool that was asked for, whatever it is called", async (t) => {
  await using sites = await TwoSites.up();
  const [desk, other] = [sites.desk(1), sites.desk(2)];
  const mount = (name: string) =>
    `mkdir -p /vms/ds/${name} && mount -t tmpfs -o size=64m tmpfs /vms/ds/${name}`;
  const pathsOf = async (
    vm: string,
    at = desk,
  ) => [...new Set((await at.must(`virtx vm export ${vm}`)).match(/\/vms\/ds\/[^\s"]+/g))];
  const remove = (vm: string) => desk.must(`virtx vm delete ${vm} --storage --yes`);
  const inDefaultPool = (name: string, ...numbers: number[]) =>
    numbers.map((number) => `/vms/ds/vm-${name}/disk${number}.qcow2`);
  await sites.hosts.host(1).exec(["sh", "-c", `${mount("nas")} && ${mount("gone")}`]);
  await sites.hosts.host(2).exec(["sh", "-c", mount("web")]);
  await desk.must(`virtx vm create web ${SMALL} --disk size=1MiB`);
  // From now on, this pool is like one that only another host has.
  await sites.hosts.host(1).exec(["umount", "/vms/ds/gone"]);

  for (const name of ["nas", "gone", "ci"]) {
    await t.step(`create, add a disk, clone and undelete as ${name}`, async () => {
      const create = `virtx vm create ${name} ${SMALL} --disk size=1MiB`;
      assert.ok((await desk.must(`${create} --dry-run`)).includes(`/vms/ds/vm-${name}/disk0.qcow2`));
      assert.doesNotMatch((await desk.sh(create)).stderr, /named like/);
      await desk.must(`virtx vm update ${name} --disk size=1MiB,pool=/vms`);
      assert.deepEqual(await pathsOf(name), inDefaultPool(name, 0, 1));
      await remove(name);
      await desk.must(`virtx vm clone web ${name}`);
      assert.deepEqual(await pathsOf(name), inDefaultPool(name, 0));
      await desk.must(`virtx vm update ${name} --name old-${name}`);
      await remove(`old-${name}`);
      await desk.must(`virtx trash restore old-${name} --name ${name}`);
      assert.deepEqual(await pathsOf(name), inDefaultPool(name, 0));
      await remove(name);
    });
  }

  await t.step("a written path stays, and its disk can move out", async () => {
    const { stdout, stderr } = await desk.sh(
      `virtx vm create nas ${SMALL} --disk /vms/ds/nas/disk0.qcow2,size=1MiB`,
    );
    assert.match(stdout + stderr, /goes into pool \/vms\/ds\/nas/);
    await desk.must("virtx vm clone nas twin");
    assert.deepEqual(await pathsOf("twin"), ["/vms/ds/nas/twin/disk0.qcow2"]);
    await desk.must("virtx vm move-disk nas disk0.qcow2 /vms");
    assert.deepEqual(await pathsOf("nas"), inDefaultPool("nas", 0));
  });

  await t.step("restores", async () => {
    await desk.must("virtx vm backup nas web");
    await desk.must("virtx backup restore nas --pool /vms --yes");
    assert.match((await pathsOf("nas")).join(), /^\/vms\/ds\/vm-nas\/disk0.restored-\w+.qcow2$/);
    await desk.must("virtx backup restore web --name gone");
    assert.deepEqual(await pathsOf("gone"), inDefaultPool("gone", 0));
    await remove("nas");
    await remove("gone");
  });

  await t.step("apply", async () => {
    const file = "kind: vm\\nname: nas\\nmemory: 64MiB\\ncpus: {model: maximum}\\ndisks: [{size: 1MiB}]\\n";
    const apply = `printf '${file}' | virtx apply -`;
    const [planned] = (await desk.sh(`${apply} --dry-run`)).stdout.match(/\/vms\/ds\/vm-nas\/disk\d.qcow2/) ??
      [];
    await desk.must(`${apply} --yes && ${apply} --yes`);
    assert.deepEqual(await pathsOf("nas"), [planned]);
    await remove("nas");
  });

  await t.step("imports", async () => {
    const conf =
      "name: nas\\nmemory: 64\\nvirtio0: local-lvm:vm-100-disk-0\\nvirtio1: local-lvm:vm-100-disk-1,ro=1\\n";
    await sites.hosts.host(1).exec([
      "sh",
      "-c",
      `mkdir /vms/ds/pve && cd /vms/ds/pve && printf '${conf}' > 100.conf && truncate -s 1M vm-100-disk-0.raw vm-100-disk-1.raw`,
    ]);
    for (const name of ["nas", "gone", "ci"]) {
      await desk.must(`virtx vm import-ova /vms/ds/pve/100.conf --cpu-model maximum --name ${name}`);
      assert.deepEqual(await pathsOf(name), inDefaultPool(name, 0, 1));
    }
    await desk.must("virtx vm start nas --check && virtx vm start nas");
  });

  await t.step("a replica", async () => {
    await desk.must("virtx vm replicate web --to b --every 1d");
    await sites.until(1, "web", ({ synced }) => synced > 0);
    await desk.must("virtx vm switchover web --yes");
    assert.deepEqual(await pathsOf("web", other), inDefaultPool("web", 0));
  });
});
