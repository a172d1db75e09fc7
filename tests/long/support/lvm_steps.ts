// SPDX-License-Identifier: GPL-2.0-or-later
/** What the matrix does not show about LVM. */
import assert from "node:assert/strict";
import { lunLeaseKey } from "../../../lib/model/storage/lease_key.ts";
import { volumeAt } from "../../../lib/model/storage/volume.ts";
import { until } from "../../../scripts/lab/until.ts";
import type { Subject } from "../../lab/support/matrix/subject.ts";
import { type KernelHost, type KernelHosts, PATIENCE_MS } from "./kernel_hosts.ts";
import { volumesOn } from "./lvm_site.ts";

function hostOf(vm: Subject, { one, two }: KernelHosts): KernelHost {
  return vm.host === one.name ? one : two;
}

/** Asserts that exactly the volumes of its guest are active, and that the guest holds their leases. */
export async function assertTidy(vm: Subject, hosts: KernelHosts): Promise<void> {
  const paths = vm.isRunning ? (await vm.paths()).filter((path) => path.startsWith("/dev/")) : [];
  const said = await hostOf(vm, hosts).guest.must("echo /dev/mapper/*; sanlock client status");
  const active = said.match(/(?<=mapper\/virtxd\.san-)\S+/g) ?? [];
  assert.deepEqual(
    active.map((name) => `/dev/virtxd.san/${name.replaceAll("--", "-")}`).sort(),
    paths.sort(),
  );
  for (const path of paths) assert.ok(said.includes(lunLeaseKey(path)), `the lease of ${path}: ${said}`);
}

export async function moveIntoPool(vm: Subject): Promise<void> {
  await vm.virtx(`vm move-disk VM ${(await vm.paths())[0]} san`);
  assert.match((await vm.paths())[0] ?? "", /^\/dev\/virtxd\.san\//);
  await vm.verify();
  await vm.write();
}

/** By then the guest has the new volume and its lease, and is paused. */
export async function killDuringMove(vm: Subject, hosts: KernelHosts): Promise<void> {
  const host = hostOf(vm, hosts);
  const { size } = await volumesOn(hosts);
  await host.haltedAt("update.paused", `vm move-disk ${vm.uuid} ${(await vm.paths())[0]} san`, async () => {
    await host.killDaemon();
    await host.startDaemon();
  });
  await until(
    "its new volume to go",
    async () => (await volumesOn(hosts)).size === size || undefined,
    PATIENCE_MS,
  );
  assert.match(await vm.site.shell(vm.host, `virsh domstate ${vm.uuid}`), /running/);
  await vm.verify();
  await assertTidy(vm, hosts);
}

export async function restoreAndUndo(vm: Subject): Promise<void> {
  const paths = await vm.paths();
  await vm.virtx("vm backup VM");
  const saved = vm.content;
  await vm.write();
  const latest = vm.content;
  await vm.virtx("backup restore VM --yes");
  const [restored = ""] = await vm.paths();
  vm.content = saved;
  await vm.verify();
  const { id } = JSON.parse(await vm.virtx("trash list -o json")).at(-1);
  await vm.virtx(`trash restore ${id} --yes`);
  vm.content = latest;
  assert.deepEqual(await vm.paths(), paths);
  await vm.verify();

  // The undo can be undone too, but not with another volume that has taken the name.
  const { id: next } = JSON.parse(await vm.virtx("trash list -o json")).at(-1);
  await vm.virtx(`trash restore ${next} --dry-run`);
  await vm.virtx(`storage delete san/${volumeAt(restored).name} --yes`);
  await vm.virtx(`vm update VM --disk ${restored},size=4MiB`);
  await vm.virtx(`vm update VM --remove-disk ${restored}`);
  await assert.rejects(vm.virtx(`trash restore ${next} --yes`), /has been deleted/);
}

export async function deleteForGood(vm: Subject, hosts: KernelHosts): Promise<void> {
  const { size } = await volumesOn(hosts);
  await vm.setRunning(false);
  await vm.virtx("vm delete VM --storage --now --yes");
  assert.equal((await volumesOn(hosts)).size, size - vm.content.length);
}
