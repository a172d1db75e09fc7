// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { CLOCK_SLOWDOWN } from "../../../scripts/lab/real_host.ts";
import { until } from "../../../scripts/lab/until.ts";
import { managedNetworks } from "./networks.ts";
import type { StockHost } from "./stock_host.ts";
import { StockVm } from "./stock_vm.ts";

/** Each case has its own VM, so one failure hides no other. */
export const CASES: Readonly<Record<string, (host: StockHost, other: StockHost) => Promise<void>>> = {
  async "snapshots merge after a backup and a restart, and backups stay incremental"(host) {
    await using vm = await StockVm.create(host, "merge", "--start");
    await vm.backUp("full");
    for (const name of ["a", "b", "c"]) {
      await vm.virtx(`snapshot create @ ${name}`);
      await vm.write();
    }
    await vm.virtx("vm restart @ --force");
    await vm.virtx("snapshot delete @ a --yes");
    await vm.assertReadOnly("disk0.qcow2");
    await vm.backUp("incremental");
    assert.equal(await vm.bitmaps(), 1, "the last backup's bitmap is gone from the backing files");
    await vm.assertReadOnly("disk0.qcow2");
    await vm.virtx("snapshot delete @ c --yes");
    await vm.virtx("snapshot delete @ b --yes");
    await vm.write();
    await vm.check(0);
  },

  async "a guest migrates with a snapshot, merges it there, and comes back"(host, other) {
    await using vm = await StockVm.create(host, "moving", "--net bridge=br0 --user me --start");
    await vm.virtx("snapshot create @ a");
    for (const target of [other, host]) {
      await vm.write();
      await vm.virtx(`vm migrate @ --host ${target.host.name}`);
      vm.on = target;
      if (target === other) await vm.virtx("snapshot delete @ a --yes");
    }
    await vm.write();
    await vm.check(0);
  },

  "the confined network agent sets up a VLAN and an overlay": managedNetworks,

  async "a guest gets a cloud-init seed, and gives a screenshot and a dump, also after a restore"(host) {
    await using vm = await StockVm.create(host, "seed", "--user me --start");
    await vm.write();
    for (const round of [1, 2]) {
      if (round === 2) {
        await vm.virtx("vm kill @ --yes");
        await vm.backUp("full");
        await vm.virtx("backup restore @ --yes");
        await vm.virtx("vm start @");
      }
      assert.match(await vm.profile(), /\.iso" rk?,/);
      await vm.virtx(`vm screenshot @ ${round}.png`);
      assert.equal((await Deno.readTextFile(`${host.scratch}/${round}.png`)).slice(1, 4), "PNG");
      await vm.virtx("vm dump @");
      assert.equal(await host.must("cd /var/lib/virtxd/dumps; head -c 4 *; rm *"), "\x7fELF");
      await vm.virtx("vm console @ --log");
    }
    await vm.check(0);
  },

  async "a linked clone reverts with and without memory, and its image stays read-only"(host) {
    const image = `base-${host.host.name}`;
    await host.must(`qemu-img create -q -f qcow2 /vms/ds/${image}.qcow2 64M`);
    await host.virtx(`image add ${image} /vms/ds/${image}.qcow2`);
    await using vm = await StockVm.create(host, "linked", `--image ${image} --linked --start`);
    for (const flags of ["", " --memory"]) {
      await vm.write();
      await vm.virtx(`snapshot create @ a${flags}`);
      await vm.write();
      await vm.revert("a");
      await vm.virtx("snapshot delete @ a --yes");
      await vm.check(0);
    }
    assert.match(await vm.profile(), /deny "\/vms\/ds\/.*images.*" w,/);
  },

  async "a guest with Secure Boot and a TPM restarts, and its backup boots in a drill"(host) {
    await using vm = await StockVm.create(host, "uefi", "--secure-boot --tpm --start");
    await vm.virtx("vm restart @ --force");
    await vm.check(0);
    await vm.backUp("full");
    await vm.virtx("vm pause @");
    // Firmware has no agent, so the best outcome is a guest that still runs at the deadline.
    await assert.rejects(vm.virtx("backup test @ --deadline 1s"), /agent did not answer/);
  },

  async "disks are hotplugged, resized and moved, and media changed, also after a restart"(host) {
    await using vm = await StockVm.create(host, "disks", "--cdrom none --start");
    let disk = "disk0.qcow2";
    for (const round of [1, 2]) {
      if (round === 2) await vm.virtx("vm restart @ --force");
      const [data, iso] = [`/vms/ds/${vm.name}/data${round}.qcow2`, `/vms/ds/${vm.name}-${round}.iso`];
      await host.must(`truncate --size 1M ${iso}`);
      await vm.virtx(`vm update @ --disk ${data},size=8MiB --cdrom ${iso}`);
      await vm.virtx(`vm update @ --disk ${data},size=16MiB`);
      await vm.write();
      await vm.virtx(`vm move-disk @ ${disk} /vms/ds/@/moved${round}.qcow2`);
      disk = `moved${round}.qcow2`;
      const live = await host.must(`virsh 'domblklist ${vm.uuid}; domblkinfo ${vm.uuid} ${data}'`);
      for (const part of [iso, disk, ` ${16 * 2 ** 20}\n`]) assert.ok(live.includes(part), live);
    }
    await vm.write();
    await vm.check(0);
  },

  // virsh begins the jobs, because these then wait for their pivot however small the disk is.
  async "a screenshot leaves a disk copy intact, and is refused during a merge"(host) {
    await using vm = await StockVm.create(host, "watched", "--start");
    const copy = `/vms/ds/${vm.name}.qcow2`;
    await host.must(`virsh blockcopy ${vm.uuid} vda ${copy} --transient-job --synchronous-writes --wait`);
    await vm.virtx("vm screenshot @ copy.png");
    await vm.write();
    await host.must(`virsh blockjob ${vm.uuid} vda --abort; qemu-io -r -c 'read -P 1 0 512' ${copy}`);
    await vm.virtx("snapshot create @ a");
    await vm.write();
    await host.must(`virsh blockcommit ${vm.uuid} vda --active --shallow --wait`);
    await assert.rejects(vm.virtx("vm screenshot @ merge.png"), /would break the snapshot merge/);
    await vm.virtx("snapshot delete @ a --yes");
    await vm.check(0);
  },
};

/** Cuts a host's power under an HA guest. */
export async function failOver(lost: StockHost, survivor: StockHost): Promise<void> {
  const vm = await StockVm.create(lost, "ha", "--start");
  await vm.virtx("ha enable @");
  await vm.virtx("snapshot create @ a");
  await vm.write();
  await lost.host.crash();
  vm.on = survivor;
  const list = `vm list --state running --host ${survivor.host.name} -o name`;
  await until(
    "the HA restart",
    async () => (await survivor.virtx(list).catch(() => "")).includes(vm.name) || undefined,
    10 * 60_000 * CLOCK_SLOWDOWN,
    5_000,
  );
  await vm.write();
  await vm.virtx("snapshot delete @ a --yes");
  await vm.check(0);
}
