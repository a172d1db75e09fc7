// SPDX-License-Identifier: GPL-2.0-or-later
/** /vms on CephFS by the kernel's client, with sanlock on two emulated machines. */
import assert from "node:assert/strict";
import { parsePoolUrl } from "../../lib/model/network_pool.ts";
import { mountOf } from "../../lib/posix/mounts.ts";
import { CEPHFS_IO_TIMEOUT_S, leaseTimingFlaw } from "../../lib/storage/mount_flaws.ts";
import { KernelGuest } from "../../scripts/kernel_guest/guest.ts";
import { Ceph, RBD } from "../../scripts/lab/ceph.ts";
import { until } from "../../scripts/lab/until.ts";
import { print } from "../../scripts/progress.ts";
import { TestLab } from "../lab/support/test_lab.ts";
import { SharedStorage } from "../support/shared_storage.ts";
import { fixedKeys } from "../support/storage_drivers.ts";
import { fenceLogin } from "../long/support/cephfs.ts";

// librbd stays loaded.
Deno.test("CephFS by the kernel's client", { sanitizeResources: false, sanitizeOps: false }, async (t) => {
  await using lab = await TestLab.up({ hosts: 1, bare: true });
  await using held = new AsyncDisposableStack();
  const ceph = await Ceph.ofLab(lab.lab.record), { hostname, port } = ceph.monitor;
  await ceph.addFileSystem();
  const key = (await ceph.run("ceph", "auth", "get-key", "client.admin")).trim();
  const mount = (path: string): string =>
    `mkdir -p ${path}; mount -i -t ceph ${hostname}:${port}:/ ${path} -o ms_mode=crc,noshare,name=admin,secret=${key}`;
  const boot = async (name: string): Promise<KernelGuest> => {
    const guest = held.use(
      await KernelGuest.boot({ name, packages: ["attr", "sanlock"], network: await lab.host(1).realm() }),
    );
    await guest.must(`${mount("/vms")}; sanlock daemon -w 0 -l 0 -U root -G root -e ${name}`);
    return guest;
  };
  const a = await boot("a"), b = await boot("b");

  await t.step("the default lease timeout is refused", async () => {
    const mounted = mountOf("/vms", await a.must("cat /proc/self/mountinfo"));
    assert.match(leaseTimingFlaw(mounted, 10) ?? "", /is CephFS/);
    assert.equal(leaseTimingFlaw(mounted, CEPHFS_IO_TIMEOUT_S), undefined);
  });

  await t.step("the fence finds a mount's client, and evicts only that", async () => {
    const shared = held.use(await SharedStorage.create()),
      storage = shared.storage({ scratch: `${shared.root}/scratch` });
    const pool = {
      ...parsePoolUrl(ceph.login.url),
      revision: "1",
      id: (await ceph.run("ceph", "fsid")).trim(),
    };
    storage.network.useKeys({ ...fixedKeys(ceph.login), all: () => [pool] });
    held.use(storage.network.drivers);
    const hosts = (await storage.disks.native(RBD)).hosts ?? assert.fail();
    await b.must(`${mount("/fenced")}; exec 4>/fenced/disk; flock 4; sleep 9999 &`);
    assert.notEqual((await a.run("flock -n /vms/disk true")).code, 0);
    const attribute = (name: string) => b.must(`getfattr --only-values -n ${name} /fenced`);
    await hosts.evict(RBD, [await hosts.mountClient(RBD, attribute, await fenceLogin(ceph))]);
    await a.must("flock -w 40 /vms/disk true");
    const write = (path: string) =>
      b.run(`dd if=/dev/zero of=${path}/disk count=1 oflag=direct conv=notrunc`);
    assert.notEqual((await write("/fenced")).code, 0);
    assert.equal((await write("/vms")).code, 0);
  });

  await t.step("with the required timeout, one host's death ends no guest of another", async () => {
    const timeout = `-o ${CEPHFS_IO_TIMEOUT_S}`, lease = "space:vm:/vms/vm:0";
    await a.must(`truncate -s 1M /vms/space /vms/vm
      sanlock direct init -s space:0:/vms/space:0 ${timeout}; sanlock direct init -r ${lease}`);
    await Promise.all(
      [a, b].map((guest, at) =>
        guest.must(`sanlock client add_lockspace -s space:${at + 1}:/vms/space:0 ${timeout}`)
      ),
    );
    const pid = await a.must(`sanlock client command -r ${lease} -c /bin/sleep 9999 >/dev/null & echo $!`);
    await b.must("ip route add blackhole " + hostname);
    const began = performance.now();
    await a.must("ls -l /vms; cat /vms/space >/dev/null"); // this is what stalls the renewals
    print(`The lockspace stalled for ${Math.round((performance.now() - began) / 1_000)} s\n`);
    const isLost = async () =>
      /^h 2 .*(FAIL|DEAD)/m.test(await a.must("sanlock client gets -h 1")) || undefined;
    await until("sanlock to give the host up", isLost, 600_000, 10_000);
    assert.match(await a.must("sanlock client status"), new RegExp(`^r ${lease}.* p ${pid.trim()}$`, "m"));
  });
});
