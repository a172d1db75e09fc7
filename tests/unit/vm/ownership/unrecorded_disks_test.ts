// SPDX-License-Identifier: GPL-2.0-or-later
import assert from "node:assert/strict";
import { Health } from "../../../../lib/diagnostics/health.ts";
import { silentLogger } from "../../../../lib/diagnostics/log.ts";
import { buildDomainXml } from "../../../../lib/domain_xml/mod.ts";
import { Registry } from "../../../../lib/registry/registry.ts";
import { UnrecordedDisks } from "../../../../lib/vm/ownership/unrecorded_disks.ts";
import { VmHost } from "../../../support/vm_host.ts";
import { disk, SMALL_VMDEF } from "../../../support/vmdef_examples.ts";
import { numberedUuid } from "../../../support/vm_info.ts";

const OTHER_HOST = numberedUuid(2);
const [OFF, RUNNING, SECOND] = [numberedUuid(11), numberedUuid(12), numberedUuid(13)];

/** The definition of a VM with that disk, as other tools make it. */
function xmlOf({ host: { monitor } }: VmHost, vm: string, path: string): string {
  const def = { ...SMALL_VMDEF, name: vm.slice(-4), osdisk: disk(path) };
  return buildDomainXml(vm, def, monitor.context(def.firmware));
}

async function define(host: VmHost, vm: string, path: string): Promise<void> {
  const { hypervisor, monitor } = host.host;
  await hypervisor.define(xmlOf(host, vm, path));
  await monitor.refresh(vm);
}

/** Also tells which VMs got records, in that order. */
function watch({ vms, shared, host: { monitor } }: VmHost) {
  const health = new Health();
  const order: string[] = [];
  const disks = new UnrecordedDisks({
    monitor,
    index: vms.index,
    storage: shared.storage(),
    unrecorded: (vm, paths) => vms.owners.unrecorded(vm, paths),
    record: (vm, paths) => {
      order.push(vm);
      return vms.recordDisks(vm, paths);
    },
    hostName: () => "virt2",
    health,
    log: silentLogger,
  });
  return { disks, health, order };
}

Deno.test("the disks of VMs that virtxd has neither made nor started are recorded, those of guests that run first", async () => {
  await using host = await VmHost.start();
  const { hypervisor, monitor } = host.host;
  await define(host, OFF, "/vms/ds/off.raw");
  await define(host, RUNNING, "/vms/ds/running.raw");
  await hypervisor.start(RUNNING);
  await monitor.refresh(RUNNING);
  const { disks, health, order } = watch(host);
  assert.deepEqual(await host.owned(), []);
  await disks.look();
  assert.deepEqual(await host.owned(), ["/vms/ds/off.raw", "/vms/ds/running.raw"]);
  assert.deepEqual(order, [RUNNING, OFF]);
  await disks.look();
  assert.deepEqual(order, [RUNNING, OFF]);
  assert.deepEqual(health.conditions, []);
});

Deno.test("a disk of several VMs is reported and recorded for none, until it is one VM's", async () => {
  await using host = await VmHost.start();
  const there = new Registry({ tree: host.shared.tree, hostUuid: OTHER_HOST });
  const [here, both] = ["/vms/ds/here.raw", "/vms/ds/both.raw"];
  await define(host, OFF, here);
  await define(host, SECOND, here);
  await define(host, RUNNING, both);
  await there.write(numberedUuid(14), xmlOf(host, numberedUuid(14), both));
  const { disks, health } = watch(host);
  await disks.look();
  assert.deepEqual(await host.owned(), []);
  const [{ reason, blocking } = { reason: "", blocking: true }, ...others] = health.conditions;
  assert.deepEqual([blocking, others], [false, []]);
  for (const [path, vm, other] of [[here, OFF, SECOND], [here, SECOND, OFF], [both, RUNNING, "virt2"]]) {
    assert.match(reason, new RegExp(`"${path}" of VM "\\w+" \\(${vm}\\) also belongs to VM [^;]*${other}`));
  }

  await define(host, SECOND, "/vms/ds/own.raw");
  await there.remove(numberedUuid(14));
  await disks.look();
  assert.deepEqual(await host.owned(), [both, here, "/vms/ds/own.raw"]);
  assert.deepEqual(health.conditions, []);
});
